/** Runs before all tests, so that none of them starts a binary of an earlier build. */

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** Builds each binary for which no `ETCH_…_BIN` variable names a file. Throws if Cargo fails. */
export default function build(): void {
  const wanted = ["etcd", "etcdctl", "etcdutl"].filter(
    (name) => process.env[`ETCH_${name.toUpperCase()}_BIN`] === undefined,
  );
  if (wanted.length === 0) return;

  const binaries = wanted.map((name) => `--bin=${name}`);
  execFileSync("cargo", ["build", "--workspace", "--target-dir=target", ...binaries], {
    cwd: fileURLToPath(new URL("../../..", import.meta.url)),
    stdio: "inherit",
  });
}
