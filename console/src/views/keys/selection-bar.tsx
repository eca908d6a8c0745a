/** The actions for what the user has ticked. */

import { X } from "lucide";
import { t } from "../../messages";
import { outermost } from "../../model/spans";
import { Button } from "../../ui/button";
import { bulkItems } from "../bulk/requests";
import { NOTHING, type Selection } from "./selection";

/** It stands below the table, so that no row moves when the first one is ticked. */
export function SelectionBar(props: {
  selection: Selection;
  onSelect: (selection: Selection) => void;
}) {
  const count = props.selection.size;
  if (count === 0) return null;
  const items = bulkItems(outermost([...props.selection.values()]));
  return (
    <div class="selection-bar">
      <Button
        label={t("clearSelection")}
        icon={X}
        kind="quiet"
        hidesLabel
        onClick={() => props.onSelect(NOTHING)}
      />
      <b role="status">{t("selected", { count })}</b>
      {items.map(({ label, icon, isDangerous, onSelect }) => (
        <span key={label} class={isDangerous ? "apart" : undefined}>
          <Button label={label} icon={icon} kind="quiet" onClick={onSelect} />
        </span>
      ))}
    </div>
  );
}
