/** The keys and folders that the user has ticked. */

import type { Target } from "../../model/spans";

export type Selection = ReadonlyMap<string, Target>;

export const NOTHING: Selection = new Map();

/** Tells a folder from a key of the same name. */
export const idOf = ({ key, isFolder }: Target): string => `${Number(isFolder)}${key}`;

/** Returns the selection with some targets ticked, or not ticked. */
export function withTargets(selection: Selection, targets: Target[], isTicked: boolean): Selection {
  const next = new Map(selection);
  for (const { key, isFolder } of targets) {
    const target = { key, isFolder };
    if (isTicked) next.set(idOf(target), target);
    else next.delete(idOf(target));
  }
  return next;
}
