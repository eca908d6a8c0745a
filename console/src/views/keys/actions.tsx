/** The buttons for one or many keys, and the dialogs that they open. */

import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, NO_BYTES } from "../../model/bytes";
import { spanOf, type Target } from "../../model/spans";
import { mayWrite, rightsIn } from "../../server/session";
import { store } from "../../ui/route";
import { DeleteDialog, TransferDialog } from "./change-dialogs";
import { ExportDialog } from "./export-dialog";
import { received } from "./handover";
import { ImportDialog } from "./import-dialog";

type Kind = "export" | "copy" | "move" | "delete";

/** The dialog that is open. */
export const bulkRequest = signal<
  { kind: Kind; targets: Target[] } | { kind: "import"; prefix: Bytes } | null
>(null);

export function Actions({ targets }: { targets: Target[] }) {
  const { writes, writable } = rightsIn(store.value.name);
  const kinds: Kind[] = ["export"];
  if (writes && writable.length > 0) kinds.push("copy");
  if (targets.every((target) => mayWrite(store.value.name, spanOf(target))))
    kinds.push("move", "delete");
  return (
    <>
      {kinds.map((kind) => (
        <button
          key={kind}
          type="button"
          onClick={() => {
            bulkRequest.value = { kind, targets };
          }}
        >
          {t(kind)}
        </button>
      ))}
    </>
  );
}

export function BulkDialog({ onDone }: { onDone: () => void }) {
  const request = bulkRequest.value;
  const onClose = () => {
    bulkRequest.value = null;
    received.value = null;
  };
  useEffect(() => onClose, []);
  const ends = {
    onClose,
    onDone: () => {
      onClose();
      onDone();
    },
  };
  if (received.value) return <ImportDialog prefix={NO_BYTES} received={received.value} {...ends} />;
  if (!request) return null;
  switch (request.kind) {
    case "import":
      return <ImportDialog prefix={request.prefix} {...ends} />;
    case "export":
      return <ExportDialog targets={request.targets} onClose={onClose} />;
    case "delete":
      return <DeleteDialog targets={request.targets} {...ends} />;
    default:
      return <TransferDialog targets={request.targets} moves={request.kind === "move"} {...ends} />;
  }
}
