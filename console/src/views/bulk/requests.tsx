/** Requests for a change to many keys, and the dialog that each one opens. */

import { signal } from "@preact/signals";
import { CopyPlus, Download, FolderInput, Trash2 } from "lucide";
import { useEffect } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, NO_BYTES } from "../../model/bytes";
import { outermost, spanOf, type Target } from "../../model/spans";
import { mayWrite, rightsIn } from "../../server/session";
import type { MenuItem } from "../../ui/menu";
import { store } from "../../ui/route";
import { DeleteDialog, TransferDialog } from "./change-dialogs";
import { ExportDialog } from "./export-dialog";
import { received } from "./handover";
import { ImportDialog } from "./import-dialog";
import { type ChangeRow, RevertChangeDialog, RevertDialog } from "./revert-dialog";
import { SpaceDialog } from "./space-dialog";

type TargetsKind = "export" | "copy" | "move" | "delete";

export type BulkRequest =
  /** `scope` names the targets in the dialog, such as "the 6 keys found". */
  | { kind: TargetsKind; targets: Target[]; scope?: string }
  | { kind: "import" | "space"; prefix: Bytes }
  | { kind: "revert"; target: Target }
  | { kind: "revertChange"; row: ChangeRow };

const request = signal<BulkRequest | null>(null);

/** Opens a dialog, in a view that holds a `BulkDialog`. */
export function openBulk(asked: BulkRequest): void {
  request.value = "targets" in asked ? { ...asked, targets: outermost(asked.targets) } : asked;
}

/** Returns the menu items for some targets that the user may use. */
export function bulkItems(targets: Target[], scope?: string): MenuItem[] {
  const { name } = store.value;
  const { writes, writable } = rightsIn(name);
  const mayChange = targets.every((target) => mayWrite(name, spanOf(target)));
  const all = [
    ["export", t("export"), Download, true],
    ["copy", t("duplicate"), CopyPlus, writes && writable.length > 0],
    ["move", t("move"), FolderInput, mayChange],
    ["delete", t("delete"), Trash2, mayChange],
  ] as const;
  return all
    .filter(([, , , isAllowed]) => isAllowed)
    .map(([kind, label, icon]) => ({
      label,
      icon,
      isDangerous: kind === "delete",
      onSelect: () => openBulk({ kind, targets, scope }),
    }));
}

/** Shows the dialog that was asked for. `onDone` is called when it has changed keys. */
export function BulkDialog({ onDone }: { onDone?: () => void }) {
  const asked = request.value;
  const onClose = () => {
    request.value = null;
    received.value = null;
  };
  useEffect(() => onClose, []);
  const ends = {
    onClose,
    onDone: () => {
      onClose();
      onDone?.();
    },
  };
  if (received.value) return <ImportDialog prefix={NO_BYTES} received={received.value} {...ends} />;
  if (!asked) return null;
  switch (asked.kind) {
    case "import":
      return <ImportDialog prefix={asked.prefix} {...ends} />;
    case "space":
      return <SpaceDialog prefix={asked.prefix} onClose={onClose} />;
    case "revert":
      return <RevertDialog target={asked.target} {...ends} />;
    case "revertChange":
      return <RevertChangeDialog row={asked.row} {...ends} />;
    case "export":
      return <ExportDialog targets={asked.targets} scope={asked.scope} onClose={onClose} />;
    case "delete":
      return <DeleteDialog targets={asked.targets} scope={asked.scope} {...ends} />;
    default:
      return (
        <TransferDialog
          targets={asked.targets}
          scope={asked.scope}
          moves={asked.kind === "move"}
          {...ends}
        />
      );
  }
}
