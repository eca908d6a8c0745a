/** What went wrong, and what to do about it. */

export const problems = {
  offline: [
    "The member does not answer. What you have typed is kept. A pending change may have been applied; trying again is safe.",
    "成员没有响应。已输入的内容会保留。正在提交的修改可能已经生效；可以放心重试。",
  ],
  memberWaits: [
    "This member has started, and is waiting for {names}. Start those members. If they run, etcdctl doctor says why they are not connected. This page continues by itself.",
    "本成员已启动，正在等待 {names}。请启动这些成员。如果它们已在运行，etcdctl doctor 会说明无法连接的原因。本页面随后会自动继续。",
  ],
  memberStarts: [
    "This member serves no clients yet ({reason}). This page continues by itself.",
    "本成员尚未向客户端提供服务（{reason}）。本页面随后会自动继续。",
  ],
  wrongToken: [
    "This URL is no longer valid. Open the one that etcdctl console printed last.",
    "此 URL 已失效。请打开 etcdctl console 最近输出的 URL。",
  ],
  proxyReplacesHost: [
    "A proxy replaces the Host header, so the member treats this page as another site. Make the proxy pass it on. In nginx: proxy_set_header Host $http_host;",
    "代理替换了 Host 请求头，成员因此将本页面视为其他网站。请让代理原样转发该请求头。nginx 的配置：proxy_set_header Host $http_host;",
  ],
  proxyTooLarge: [
    "A proxy has rejected the request as too large. Raise its limit. In nginx: client_max_body_size 4m;",
    "请求过大，被代理拒绝。请调大代理的限制。nginx 的配置：client_max_body_size 4m;",
  ],
  proxyRefused: [
    "A proxy has responded with status {status} instead of the member. Reload the page to sign in there again, or check the proxy's log.",
    "代理返回了状态码 {status}，请求未由成员处理。请刷新页面以重新登录代理，或查看代理的日志。",
  ],
  wrongPassword: [
    "The name or the password is wrong. Check both and try again.",
    "用户名或密码错误。请检查后重试。",
  ],
  sessionEnded: [
    "Your session has ended. Sign in again; what you have typed is kept.",
    "会话已过期。请重新登录；已输入的内容会保留。",
  ],
  denied: [
    "Your roles do not allow this. Ask an administrator for the permission.",
    "你的角色不允许此操作。请向管理员申请权限。",
  ],
  noSpace: [
    "The database is full. Free space under Cluster, then try again.",
    "数据库已满。请在“集群”中释放空间后重试。",
  ],
  stillFull: [
    "The history is gone, but a member still uses over 90 % of its quota. If it runs Go's etcd, run etcdctl defrag --cluster. Otherwise delete keys or raise --quota-backend-bytes. Then try again.",
    "历史已清除，但仍有成员占用超过 90% 的配额。如果它运行 Go 版 etcd，请运行 etcdctl defrag --cluster；否则请删除部分键或调大 --quota-backend-bytes。然后重试。",
  ],
  tooLarge: [
    "This is larger than the member accepts. Make it smaller, or raise --max-request-bytes.",
    "内容超过了成员允许的大小。请减小内容，或调大 --max-request-bytes。",
  ],
  compacted: [
    "This revision has been compacted. Choose a newer one.",
    "该修订版本已被压缩。请选择更新的版本。",
  ],
  unavailable: [
    "The cluster has not answered in time. Check its members under Cluster, then try again.",
    "集群未能及时响应。请在“集群”中检查成员后重试。",
  ],
  learner: [
    "This member is a learner. Open the console of a voting member.",
    "本成员是学习者。请打开有投票权成员的控制台。",
  ],
  leaseGone: [
    "The lease has expired or was revoked, and its keys were deleted. Review the updated preview.",
    "某个租约刚刚结束，其键已被删除。请查看新的预览。",
  ],
  badPattern: [
    "Invalid pattern. Correct it, or turn off “Regular expression”. {reason}",
    "搜索模式无效。请修改，或关闭“正则表达式”。{reason}",
  ],
  refused: ["The request has failed: {reason}", "请求失败：{reason}"],
  badJson: [
    "This is not valid JSON; correct it first. {reason}",
    "这不是有效的 JSON，请先修正。{reason}",
  ],
  badYaml: [
    "This is not valid YAML; correct it first. {reason}",
    "这不是有效的 YAML，请先修正。{reason}",
  ],
  badHex: [
    "Line {line} is not hex. Write each byte as two digits from 0 to f.",
    "第 {line} 行不是十六进制。请将每个字节写成两位 0 到 f 的数字。",
  ],
  badEscape: [
    "In line {line}, \\u lacks its four hex digits. For a backslash, write two.",
    "第 {line} 行的 \\u 缺少四位十六进制数字。如需反斜杠，请写两个。",
  ],
  badBase64: [
    "The value of {key} is not Base64; correct it first.",
    "{key} 的值不是 Base64，请先修正。",
  ],
  noObject: [
    "The file must hold names with values, not a list or a single value. Check the format.",
    "文件内容应为名称和值，而不是列表或单个值。请检查格式。",
  ],
  repeatedKey: [
    "The key {key} occurs twice. Remove one of them.",
    "键 {key} 出现了两次。请删除其中一个。",
  ],
  binaryInProperties: [
    "The value of {key} is not text, which properties cannot hold. Choose JSON or YAML.",
    "{key} 的值不是文本，properties 格式无法保存。请选择 JSON 或 YAML。",
  ],
  tooMuch: [
    "The console handles up to {keys} keys and {mib} MiB at once. Select fewer keys, or use etcdctl.",
    "控制台一次最多处理 {keys} 个键和 {mib} MiB。请缩小范围，或使用 etcdctl。",
  ],
  emptyKey: ["A key cannot be empty. Give it a name.", "键不能为空。请输入名称。"],
  ontoItself: [
    "{key} would be both source and destination. Choose another destination.",
    "{key} 既是来源又是目标。请选择其他目标。",
  ],
  intoItself: [
    "The folder “{key}” cannot be moved into itself. Choose a destination outside of it.",
    "不能将文件夹“{key}”移动到其自身内部。请选择该文件夹之外的目标。",
  ],
  hiddenNodes: [
    "{key} was not deleted because it contains hidden nodes. Ask an administrator to remove them.",
    "{key} 中含有隐藏节点，因此被保留。请联系管理员删除这些节点。",
  ],
  badV2Key: [
    "{key} cannot be a v2 key. Use UTF-8, begin with a slash, and avoid empty parts, “.” and “..”.",
    "{key} 不能作为 v2 的键。请使用 UTF-8，以斜杠开头，且不要包含空段、“.”和“..”。",
  ],
  badV2Value: [
    "v2 stores only text, and no value for a directory. Change the value of {key}, or use v3.",
    "v2 只能保存文本，且目录不能有值。请修改 {key} 的值，或改用 v3。",
  ],
  kubernetesProtected: [
    "Keys under /registry/ belong to Kubernetes and are read-only. To change them anyway, open one and allow changes there.",
    "/registry/ 下的键属于 Kubernetes，默认只读。如确需修改，请打开其中一个键并允许修改。",
  ],
  changedAgain: [
    "Someone else changed this key. Review the latest change, then try again.",
    "有人刚刚修改了此键。请查看最新的修改后重试。",
  ],
  watchOvertaken: [
    "Some changes cannot be shown: they were compacted, too many arrived at once, or the connection dropped. The watch continues with new ones.",
    "部分变更无法显示：它们已被压缩、一次数量过多，或因连接中断而丢失。监听将从新的变更继续。",
  ],
  badAddress: [
    "Enter an address that begins with http:// or https://, and allow pop-ups for this page.",
    "请输入以 http:// 或 https:// 开头的地址，并允许本页面打开新窗口。",
  ],
  nameTaken: ["{name} already exists. Choose another name.", "{name} 已存在。请换一个名称。"],
} as const;
