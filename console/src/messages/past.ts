/** Texts for past and live changes. */

export const past = {
  byExpiry: ["expired", "已过期"],
  byRevert: ["{name} (revert)", "{name}（回退）"],
} as const;
