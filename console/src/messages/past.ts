/** Texts for past and live changes. */

export const past = {
  byExpiry: ["expired", "已过期"],
  byRevert: ["{name} (revert)", "{name}（回退）"],
  changeTime: ["Time", "时间"],
  changeAction: ["Change", "变更类型"],
  changeAuthor: ["Author", "作者"],
  createAction: ["created", "已创建"],
  updateAction: ["updated", "已更新"],
  writeAction: ["written", "已写入"],
  deleteAction: ["deleted", "已删除"],
  revertToMoment: ["Revert to a point in time", "回退到某一时刻"],
  revertToBefore: ["Revert to before this change", "回退到此变更之前"],
  showNewer: ["Show newer changes", "显示更新的变更"],
  noChanges: ["No changes here", "这里没有变更"],
  noChangesHint: [
    "Writes and deletes under this prefix are listed here with their time and author until they are compacted.",
    "此前缀下的每次写入都会连同时间和作者列在这里，直到被压缩。已删除的键也是如此。",
  ],
  compactedUpTo: [
    "Up to revision {revision}, a compaction has removed all but the last change of each key.",
    "修订版本 {revision} 及之前的历史已被压缩，每个键只保留最后一次变更。",
  ],
  nothingWatched: ["Waiting for changes", "正在等待变更"],
  nothingWatchedHint: [
    "Writes under the prefix appear here as they happen. For earlier ones, see Changes.",
    "此前缀下的写入会实时显示在这里。更早的写入请见“变更”视图。",
  ],
  restoreExpired: [
    "This value had a lease that has expired. Without it, the key would never expire. To bring it back anyway, create the key again.",
    "此值绑定的租约已过期。没有租约，该键将永不过期。如仍需恢复，请重新创建该键。",
  ],
  restoreHomeless: [
    "The directory {key} has expired or was deleted. Create it first, with its TTL if it had one.",
    "目录 {key} 已过期或被删除。请先创建该目录；如果它原来有 TTL，请一并设置。",
  ],
  restoreLock: [
    "This key was a place in a lock's queue. Restored, it would be last in the queue, even if its holder has exited.",
    "此键曾是锁队列中的一个位置。恢复后它将排在队尾，即使其持有者已经退出。",
  ],
  valueRestored: ["Restored {key}.", "已恢复 {key}。"],
} as const;
