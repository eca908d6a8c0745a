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
    "{count:key|keys}. Leases and times to live are left out.",
    "共 {count} 个键。不包含租约和存活时间。",
  ],
  otherConsole: ["Address of a member of the other cluster", "目标集群某个成员的地址"],
  otherConsoleHint: [
    "Its console opens in a new tab. Sign in there, check the preview and confirm.",
    "其控制台将在新标签页中打开。请在那里登录、检查预览并确认。",
  ],
  openConsole: ["Open its console", "打开其控制台"],
  received: [
    "The page at {origin} has sent these keys. Import them only if you have asked for that.",
    "这些键来自 {origin} 的页面。请仅在你本人发起此操作时导入。",
  ],
  file: ["File", "文件"],
  content: ["Content", "内容"],
  addPrefix: ["Put before each key", "为每个键添加前缀"],
  destination: ["Destination", "目标"],
  replaceExisting: ["Replace keys that exist", "覆盖已存在的键"],
  preview: ["Preview", "预览"],
  planning: ["Looking at the keys…", "正在检查键…"],
  willChange: ["This changes {count:key|keys}.", "将修改 {count} 个键。"],
  willDelete: ["This deletes {count:key|keys}.", "将删除 {count} 个键。"],
  firstListed: ["The first {count} are listed.", "仅列出前 {count} 个。"],
  created: ["new", "新建"],
  replaced: ["replaced", "覆盖"],
  skipped: ["exists, skipped", "已存在，跳过"],
  progress: ["{done} of {all} steps made…", "已完成 {all} 步中的 {done} 步…"],
} as const;
