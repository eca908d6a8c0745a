/** The buttons for one or many keys. */

import type { Target } from "../../model/spans";
import { bulkItems } from "../bulk/requests";

export function Actions({ targets }: { targets: Target[] }) {
  return (
    <>
      {bulkItems(targets).map(({ label, onSelect }) => (
        <button key={label} type="button" onClick={onSelect}>
          {label}
        </button>
      ))}
    </>
  );
}
