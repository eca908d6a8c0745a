/** The names that keys get when they are moved, duplicated or imported. */

import { type Bytes, join, show, showKey, slice } from "./bytes";
import { Refusal } from "./refusal";
import { separator } from "./separator";
import { asFolder, commonParent, parentOf, type Target } from "./spans";

/** In characters, of up to four bytes each; file systems allow 255 bytes. */
const EXPORT_NAME_MAX = 56;

/** Whether a target is a whole folder, and not a prefix that ends within a name. */
export const isWholeFolder = ({ key, isFolder }: Target): boolean =>
  isFolder && key === asFolder(key);

/** Returns the target that gets a new name, or nothing if the targets get a new folder instead. */
export function renamed([first, second]: Target[]): Target | undefined {
  return first && !second && (!first.isFolder || isWholeFolder(first)) ? first : undefined;
}

/**
 * Returns the function that gives each key of some targets its new name. A key keeps its own name
 * if the destination is a folder, and a folder does so if `nests`.
 */
export function renamer(targets: Target[], destination: Bytes, nests: boolean) {
  const single = renamed(targets);
  const replacing = (start: Bytes) => (key: Bytes) =>
    join(asFolder(destination), slice(key, start.length));
  if (!single) return replacing(commonParent(targets));
  if (single.isFolder) return replacing(nests ? parentOf(single) : single.key);
  return destination.endsWith(separator.value)
    ? replacing(parentOf(single))
    : (): Bytes => destination;
}

/** Returns the file name, without the format's extension, for an export of `folder`. */
export function exportName(folder: Bytes): string {
  const words = show(folder).match(/[\p{L}\p{N}_]+/gu) ?? ["all", "keys"];
  return `etch-${[...words.join("-")].slice(-EXPORT_NAME_MAX).join("")}`;
}

/**
 * Returns the keys that the names of a file get in `folder`, by the rules of `etcdctl apply`. With
 * `cut`, every name must begin with that, and loses it. Otherwise a name that begins with a slash is
 * a full name, which must lie in the folder, and any other name is relative.
 */
export function importedNames(names: Bytes[], folder: Bytes, cut: Bytes): Bytes[] {
  const [into, old] = [withSeparator(folder), withSeparator(cut)];
  const isFull = (name: Bytes) => name.startsWith("/");
  if (into && !old && names.length > 0 && names.every((it) => !isFull(it) && it.startsWith(into)))
    throw new Refusal("fullOrRelative", { folder: showKey(into) });

  return names.map((name) => {
    if (old && !name.startsWith(old))
      throw new Refusal("lacksCutPrefix", { key: showKey(name), prefix: showKey(old) });
    if (old || !isFull(name)) return join(into, slice(name, old.length));
    if (name.startsWith(into)) return name;
    throw new Refusal("outsideOfFolder", { key: showKey(name), folder: showKey(into) });
  });
}

/** `/app` is a folder, but `app.` and `app:` bring their own separator. */
export const withSeparator = (start: Bytes): Bytes =>
  /[/.:_-]$/.test(start) ? start : asFolder(start);
