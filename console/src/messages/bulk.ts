/** Texts for changes to many keys, for undo and for revert. */

export const bulk = {
  duplicate: ["Duplicate", "创建副本"],
  revertFolder: ["Revert", "回退"],
  export: ["Export", "导出"],
  import: ["Import", "导入"],
  move: ["Move", "移动"],
  toCluster: ["Copy to another cluster", "复制到其他集群"],
  readingKeys: ["Reading the keys…", "正在读取键…"],
  exportNote: [
    "{count:key|keys}. Keys with a lease or TTL are left out.",
    "共 {count} 个键。不包含带有租约或存活时间的键。",
  ],
  otherConsole: ["Address of a member of the other cluster", "目标集群某个成员的地址"],
  otherConsoleHint: [
    "Its console opens in a new tab. Sign in there, check the preview and confirm.",
    "其控制台将在新标签页中打开。请在那里登录、检查预览并确认。",
  ],
  openConsole: ["Open its console", "打开其控制台"],
  received: [
    "These keys were sent by the page at {origin}. Import them only if you started this copy.",
    "这些键来自 {origin} 的页面。请仅在你本人发起此操作时导入。",
  ],
  file: ["File", "文件"],
  destination: ["Destination", "目标"],
  replaceExisting: ["Overwrite existing keys", "覆盖已存在的键"],
  preview: ["Preview", "预览"],
  planning: ["Preparing the preview…", "正在检查键…"],
  willChange: ["This changes {count:key|keys}.", "将修改 {count} 个键。"],
  willDelete: ["This deletes {count:key|keys}.", "将删除 {count} 个键。"],
  firstListed: ["The first {count} are listed.", "仅列出前 {count} 个。"],
  content: ["Or paste the content", "或粘贴内容"],
  contentHint: [
    "JSON, YAML, properties, .env, or the output of “consul kv export” or “etcdctl get -w json”.",
    "JSON、YAML、properties、.env，或“consul kv export”“etcdctl get -w json”的输出。",
  ],
  encoding: ["Encoding", "编码"],
  encodingUnicode: ["UTF-8 or UTF-16", "UTF-8 或 UTF-16"],
  intoFolder: ["Destination folder", "导入到文件夹"],
  cutPrefix: ["Prefix to strip from the imported keys", "从文件的键中去掉的前缀"],
  outsideOfFolder: [
    "{key} is a full name outside of {folder}. To move the keys there, enter their old folder as the prefix to strip.",
    "{key} 是完整名称，且不在 {folder} 中。如需导入到该文件夹，请将它们原来的文件夹填为要去掉的前缀。",
  ],
  lacksCutPrefix: [
    "{key} does not begin with {prefix}. Correct the prefix to strip.",
    "{key} 不以 {prefix} 开头。请修改要去掉的前缀。",
  ],
  fullOrRelative: [
    "All names begin with {folder}, so they may be full or relative. If they are full, enter that as the prefix to strip. Otherwise add it to the destination too.",
    "所有名称都以 {folder} 开头，可能是完整名称，也可能是相对名称。若是完整名称，请将其填为要去掉的前缀；否则请同时将其追加到目标文件夹。",
  ],
  subjectItems: ["{count:selected item|selected items}", "所选的 {count} 项"],
  subjectItemsIn: [
    "{count:selected item|selected items} in {folder}",
    "{folder} 中所选的 {count} 项",
  ],
  subjectStore: ["all keys in the {store} store", "{store} 存储中的所有键"],
  subjectPrefix: ["all keys with the prefix {prefix}", "以 {prefix} 开头的所有键"],
  subjectInto: ["into {folder}", "到 {folder}"],
  subjectIntoStore: ["into the {store} store", "到 {store} 存储"],
  keyToHint: [
    "The key's new name. End it with “{separator}” to put the key in that folder under its current name.",
    "键的新名称。若以“{separator}”结尾则表示文件夹，键保留原名。",
  ],
  folderToHint: [
    "The destination folder, which may already exist.",
    "接收这些内容的文件夹，可以是已存在的文件夹。",
  ],
  toFolderHint: [
    "The destination folder. The items keep their names.",
    "目标文件夹；各项保留原名。",
  ],
  keepFolderName: [
    "Create the subfolder “{name}” in the destination",
    "在目标中保留文件夹“{name}”这一层",
  ],
  willChangeNothing: ["There is nothing to change.", "没有需要修改的内容。"],
  willOnlySkip: [
    "This skips {count:existing key|existing keys} with a different value. Select “Overwrite existing keys” to include them.",
    "将跳过 {count} 个值不同的键。如需覆盖，请勾选“覆盖已存在的键”。",
  ],
  willChangeDirectories: ["This changes only directories.", "仅修改目录。"],
  willNotUndo: [
    "Undo is not available for this many keys. Only etcdctl revert can restore them.",
    "键的数量过多，无法撤销。只能用 etcdctl revert 恢复。",
  ],
  effectCreated: ["new", "新建"],
  effectReplaced: ["changed", "修改"],
  effectDeleted: ["deleted", "删除"],
  effectSkipped: ["exists, skipped", "已存在，跳过"],
  effectLeased: ["has a lease, skipped", "绑定租约，保持不变"],
  effectLeaseEnded: ["lease expired, skipped", "租约已结束，跳过"],
  effectUnchanged: ["unchanged", "无变化"],
  effectCount: ["{count} {effect}", "{effect} {count}"],
  planPage: ["{first}–{last} of {all}", "第 {first}–{last} 项，共 {all} 项"],
  planEarlier: ["Previous keys", "上一页的键"],
  planLater: ["Next keys", "下一页的键"],
  planBefore: ["Now", "当前"],
  planAfter: ["After", "修改后"],
  planUnused: ["Ignored", "未写入"],
  planEmpty: ["empty", "空"],
  planWhole: ["Show the whole value", "显示完整的值"],
  planLess: ["Show less", "收起"],
  typeFolderName: [
    "To delete them, type the folder's name: {expected}",
    "如确认删除，请输入文件夹名称：{expected}",
  ],
  typeKeyCount: [
    "Type the number of keys that will be deleted: {expected}",
    "请输入将被删除的键的数量：{expected}",
  ],
  progress: ["{done} of {all:key|keys} done…", "已完成 {all} 个键中的 {done} 个…"],
  progressLabel: ["Progress", "进度"],
  stopJob: ["Stop", "停止"],
  continueJob: ["Continue", "继续"],
  leaveJob: ["Keep changes", "保持现状"],
  stoppedAfter: [
    "Stopped after {done} of {all:key|keys}.",
    "已停止：完成了 {all} 个键中的 {done} 个。",
  ],
  stoppedChoices: [
    "You can continue, undo the changes so far, or keep them.",
    "你可以继续处理其余的键、撤销已完成的部分，或保持现状。",
  ],
  changedSincePreview: [
    "Someone changed these keys after the preview. Review the updated preview.",
    "预览之后有人修改了这些键。请查看新的预览。",
  ],
  doneDelete: ["Deleted {count:key|keys}.", "已删除 {count} 个键。"],
  doneMove: ["Moved {count:key|keys}.", "已移动 {count} 个键。"],
  doneDuplicate: ["Duplicated {count:key|keys}.", "已为 {count} 个键创建副本。"],
  doneImport: ["Imported {count:key|keys}.", "已导入 {count} 个键。"],
  doneRevert: ["Reverted {count:key|keys}.", "已回退 {count} 个键。"],
  doneDirectories: ["Changed the directories.", "已修改目录。"],
  undoneAll: ["Undone.", "已撤销。"],
  undoneSome: ["Undone for {count:key|keys}.", "已撤销 {count} 个键的修改。"],
  undonePartly: [
    "Undone for {count:key|keys} so far. Press Undo again for the rest.",
    "目前已撤销 {count} 个键的修改。请再次撤销以处理其余的键。",
  ],
  undoKeptChanged: [
    "Skipped {count:key|keys} that changed in the meantime.",
    "有 {count} 个键此后已被他人修改，保持不变。",
  ],
  undoKeptEnded: [
    "Skipped {count:key|keys} whose lease or TTL has expired.",
    "有 {count} 个键的租约或存活时间已结束，未恢复。",
  ],
  undoKeptHomeless: [
    "Skipped {count:key|keys} whose directory has expired or was deleted.",
    "已跳过 {count} 个键，因为其所在目录已过期或被删除。",
  ],
  undoKeptLocks: [
    "Skipped {count:lock key|lock keys}, because a place in a queue cannot be restored.",
    "已跳过 {count} 个锁的键，因为队列中的位置无法恢复。",
  ],
  undoCompacted: [
    "The deleted values have been compacted. To get them from the archive or a snapshot, use etcdctl revert with --from and --to-revision {revision}.",
    "被删除的值已被压缩。如需从归档或快照恢复，请使用 etcdctl revert 并加上 --from 和 --to-revision {revision}。",
  ],
  tooManyToUndo: [
    "This change is too large to undo here. Use etcdctl revert with --to-revision {revision}.",
    "数据过多，无法在此撤销。请使用 etcdctl revert 并加上 --to-revision {revision}。",
  ],
  revertTo: ["Revert to", "回退到"],
  revertToHint: [
    "A revision number, or a time such as 2026-12-24 17:59, 17:59, “10 minutes ago” or 2h.",
    "时间，如 2026-12-24 17:59、17:59、“10 分钟前”或 2h；也可以是修订版本号。",
  ],
  fiveMinutesAgo: ["5 minutes ago", "5 分钟前"],
  anHourAgo: ["1 hour ago", "1 小时前"],
  aDayAgo: ["1 day ago", "1 天前"],
  backToRevision: ["Back to revision {revision}.", "回退到修订版本 {revision}。"],
  backToTime: [
    "Back to revision {revision}, written at {time}.",
    "回退到修订版本 {revision}（写入于 {time}）。",
  ],
  revisionsDisordered: [
    "The members' clocks differ: the time of {count:revision|revisions} contradicts this choice.",
    "成员的时钟不一致：有 {count} 个修订版本的时间与此选择矛盾。",
  ],
  revertNeedsV3: [
    "The v2 store keeps too little history to revert a folder. Restore single keys from their History.",
    "v2 存储保留的历史不足以回退文件夹。请在各个键的“历史”中恢复。",
  ],
  badMoment: [
    "“{text}” is not a valid time. Enter 2026-12-24 17:59, 17:59, “10 minutes ago”, 2h or a revision number.",
    "“{text}”不是有效的时间。请写成 2026-12-24 17:59、17:59、“10 分钟前”或 2h，或输入修订版本号。",
  ],
  futureMoment: [
    "“{text}” is in the future. Choose an earlier time.",
    "“{text}”是将来的时间。请选择更早的时间。",
  ],
  ambiguousMoment: [
    "{text} is skipped or repeated when the clocks change on that day. Add the offset, as in 02:30+01:00.",
    "当天调整时钟时，{text} 被跳过或出现两次。请加上时区偏移，如 02:30+01:00。",
  ],
  futureRevision: [
    "The store is only at revision {revision}. Choose an earlier one.",
    "存储目前只到修订版本 {revision}。请选择更早的版本。",
  ],
  revertCompacted: [
    "Revision {revision} has been compacted. Choose a later one, or let etcdctl read it from the archive or a snapshot file.",
    "修订版本 {revision} 已被压缩。请选择更新的版本，或用 etcdctl 从归档或快照文件中读取。",
  ],
  momentCompacted: [
    "The cluster's history goes back only to {oldest}. Choose a later time, or let etcdctl read the archive or a snapshot file.",
    "集群的历史只保留到 {oldest}。请选择更晚的时间，或用 etcdctl 从归档或快照文件中读取。",
  ],
  momentUnknown: [
    "No revision has a timestamp: Go's etcd and --record-authors=false do not record them. Enter a revision number.",
    "没有任何修订版本带有时间：Go 版 etcd 和 --record-authors=false 不记录时间。请输入修订版本号。",
  ],
  momentUncertain: [
    "Some changes have no timestamp, so any revision from {first} to {last} may have been current at that time. Enter a revision number.",
    "部分变更没有时间记录，该时间对应的修订版本可能是 {first} 到 {last} 中的任意一个。请输入修订版本号。",
  ],
  momentBeforeAll: [
    "The store was empty at that time. Choose a later time from the Changes view.",
    "该时间存储还是空的。请选择更晚的时间，可在“变更”视图中查看。",
  ],
  unknownEncoding: [
    "The file is neither UTF-8 nor UTF-16. Choose its encoding, and check the values in the preview.",
    "文件既不是 UTF-8 也不是 UTF-16。请选择其编码，并在预览中检查各个值。",
  ],
  wrongEncoding: [
    "The file is not {encoding}. Choose another encoding.",
    "文件不是 {encoding} 编码。请选择其他编码。",
  ],
  badEnvLine: [
    "Line {line} is not of the form NAME=value. Correct it, or choose another format.",
    "第 {line} 行不是“名称=值”的形式。请修正，或选择其他格式。",
  ],
  badEnvQuote: [
    "The quotes that begin in line {line} do not enclose the whole value. Correct them first.",
    "第 {line} 行开始的引号没有括住整个值。请先修正。",
  ],
  iniSection: [
    "Line {line} begins a section, which properties do not have. Put its name before each of its keys.",
    "第 {line} 行是节标题，而 properties 格式没有节。请将节名加到其每个键之前。",
  ],
  unknownTag: [
    "The YAML tag {tag} is not supported. Remove it, or quote it together with the value.",
    "键无法保留 YAML 标签 {tag} 的含义。请删除该标签，或将其连同值一起放入引号。",
  ],
  nestedName: [
    "{key} is a list or a map, and cannot be a name. Put a value that begins with a brace in quotes.",
    "{key} 是列表或映射，不能作为名称。以花括号开头的值请加引号。",
  ],
  cutOff: [
    "This output of etcdctl is cut off. List the keys again without --limit or a filter.",
    "此 etcdctl 输出不完整。请去掉 --limit 或筛选条件后重新列出。",
  ],
  unfinished: [
    "This export is cut off: it lacks the line “{line}”. Export or copy it again.",
    "此导出文件不完整：缺少“{line}”这一行。请重新导出或复制。",
  ],
  severalDocuments: [
    "The file has several YAML documents, which may be alternatives. Import one at a time.",
    "文件包含多个 YAML 文档，它们可能是互斥的配置。请每次只导入一个。",
  ],
  encrypted: [
    "The file is encrypted with SOPS. Import the output of “sops -d” instead.",
    "文件已用 SOPS 加密。请改为导入“sops -d”的输出。",
  ],
  v2Listing: [
    "This is a listing of the v2 API. Use Export in the v2 store, or “etcdctl export --v2”.",
    "这是 v2 API 的列表输出。请在 v2 存储中使用“导出”，或使用“etcdctl export --v2”。",
  ],
  noValues: [
    "This output of etcdctl has no values, as after --keys-only. Use “etcdctl export”.",
    "此 etcdctl 输出不含值（例如使用了 --keys-only）。请改用“etcdctl export”。",
  ],
  doubtfulBase64: [
    "The value of {key} may be plain text, but Consul's values are Base64. Write a map of names and values, or confirm Base64 by adding “flags”: 0.",
    "{key} 的值可能是普通文本，但 Consul 的值应为 Base64。请改写为名称到值的映射，或添加“flags”: 0 以确认它是 Base64。",
  ],
  tooDeep: [
    "The file is nested more than {levels} levels deep, or has a circular reference. Flatten it first.",
    "文件的嵌套超过 {levels} 层，或包含其自身。请先展平。",
  ],
  halfCharacter: [
    "{key} contains an unpaired surrogate (an escape from D800 to DFFF). Correct it first.",
    "{key} 含有不完整的字符（D800 到 DFFF 的转义）。请先修正。",
  ],
  earlierActions: ["{count:earlier action|earlier actions}", "更早的 {count} 个操作"],
  effectExcluded: ["excluded", "已排除"],
  subjectRevision: ["revision {revision}", "修订版本 {revision}"],
  revertChangeNote: [
    "The keys changed in this revision return to their state before it. This also overwrites later changes to them.",
    "此修订版本修改过的键将恢复到修改前的状态。之后对这些键的修改也会被覆盖。",
  ],
} as const;
