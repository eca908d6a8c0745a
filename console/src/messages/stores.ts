/** Texts for v2 keys that a view of v3 leaves out. */

export const stores = {
  v2UnreadRefused: [
    "v2 keys were not looked at, because you may not read them. Sign in as root or as a v2 user.",
    "未查看 v2 的键，因为你无权读取它们。请以 root 或 v2 用户身份登录。",
  ],
  v2UnreadOff: [
    "v2 keys were not looked at, because v2 is switched off. See --enable-v2.",
    "未查看 v2 的键，因为 v2 已关闭。请参阅 --enable-v2。",
  ],
  v2UnreadInEtcdctl: [
    "v2 keys were not looked at: etcdctl console reads only v3.",
    "未查看 v2 的键：etcdctl console 只读取 v3。",
  ],
  v2UnreadLocks: [
    "v2 keys were not looked at. In v2, a lock is an ordinary key with a TTL.",
    "未查看 v2 的键。在 v2 中，锁就是带有 TTL 的普通键。",
  ],
  v2UnreadLeases: [
    "v2 keys were not looked at. They have no leases: each has its own TTL.",
    "未查看 v2 的键。它们没有租约，每个键都有自己的 TTL。",
  ],
  v2UnreadRecords: [
    "v2 has keys under this prefix, but they were not looked at: DNS serves only v3. etcdutl v2-to-v3 copies them.",
    "v2 在此前缀下有键，但未被查看：DNS 只使用 v3。可以用 etcdutl v2-to-v3 复制它们。",
  ],
  v2UnreadChanges: [
    "v2 has keys here too. Their changes are listed separately; choose v2 at the top.",
    "v2 在这里也有键。它们的变更单独列出，请在顶部选择 v2。",
  ],
  v2UnreadRevert: [
    "Only v3 keys are reverted. The v2 keys under this name were not looked at.",
    "只会回退 v3 的键。未查看此名称下 v2 的键。",
  ],
  v2HasRegistrator: ["v2 has keys in registrator's layout.", "v2 中有 registrator 布局的键。"],
  showRegistrator: ["Show these services", "查看这些服务"],
} as const;
