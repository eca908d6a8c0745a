/** The names that keys get when they are moved, duplicated or imported. */

import { type Bytes, join, NO_BYTES, slice } from "./bytes";
import { asFolder, commonParent, parentOf, type Target } from "./spans";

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
  return destination.endsWith("/") ? replacing(parentOf(single)) : (): Bytes => destination;
}

/**
 * Returns what an import into `folder` should leave out at the start of the file's keys: the
 * folder if they name it already, or else the folder from which they were exported.
 */
export function proposedCut(keys: Bytes[], folder: Bytes): Bytes {
  const allBegin = (start: string) => keys.every((key) => key.startsWith(start));
  if (folder === "" || folder === "/") return NO_BYTES;
  if (allBegin(folder)) return folder;
  // Consul's keys have no slash at their start.
  if (folder.startsWith("/") && allBegin(asFolder(slice(folder, 1)))) return slice(folder, 1);
  return allBegin("/") ? commonParent(keys.map((key) => ({ key, isFolder: false }))) : NO_BYTES;
}

/** Returns the name of an imported key: without `cut` at its start, and in `folder`. */
export function importedName(key: Bytes, folder: Bytes, cut: Bytes): Bytes {
  if (cut === folder && key.startsWith(cut)) return key;
  const [start, old] = [withSeparator(folder), withSeparator(cut)];
  if (old && key.startsWith(old)) return join(start, slice(key, old.length));
  return join(start, start.endsWith("/") && key.startsWith("/") ? slice(key, 1) : key);
}

/** `/app` is a folder, but `app.` and `app:` bring their own separator. */
const withSeparator = (start: Bytes): Bytes => (/[.:_-]$/.test(start) ? start : asFolder(start));
