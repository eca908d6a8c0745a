/** Asks for the name of a new key, and opens it in the editor. */

import { t } from "../../messages";
import { type Bytes, NO_BYTES, parse, showKey, showShort } from "../../model/bytes";
import { formatsOf, isTextFormat } from "../../model/formats";
import { Refusal } from "../../model/refusal";
import { Field } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { go, linkWith, parameter, replace, store } from "../../ui/route";
import { notify } from "../../ui/toasts";
import { draftOf, newDraft, setDraft } from "./drafts";
import { ExpiryFields, expiryOf } from "./expiry";
import { linkOf } from "./links";
import { keyToFocus } from "./value";

export function NewKeyDialog({ folder }: { folder: Bytes }) {
  // Going back in the browser must not open the dialog again.
  const close = () => {
    if (parameter("new")) replace(linkWith({ new: "" }));
  };
  const onSubmit = async (field: (name: string) => string) => {
    const [key, expiry] = [parse(field("key")), expiryOf(field)];
    if (!key) throw new Refusal("emptyKey");
    if (await store.value.get(key)) notify(t("keyExistsAlready", { key: showShort(key) }));
    else if (expiry.lease || expiry.ttl) {
      const draft =
        draftOf(store.value, key) ??
        newDraft(null, NO_BYTES, formatsOf(key, NO_BYTES).find(isTextFormat) ?? "text");
      setDraft(store.value, key, { ...draft, expiry });
    }
    keyToFocus.value = key;
    close();
    go(linkOf({ key, isFolder: false }));
  };
  return (
    <FormDialog title={t("newKey")} confirm={t("create")} onSubmit={onSubmit} onClose={close}>
      <Field
        label={t("key")}
        name="key"
        defaultValue={showKey(folder)}
        hint={t("keyHint")}
        required
      />
      <ExpiryFields first="never" />
    </FormDialog>
  );
}
