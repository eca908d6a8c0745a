/** What the user has chosen, and the browser remembers. */

import { effect, signal } from "@preact/signals";
import { language } from "../messages";

export type Theme = "auto" | "light" | "dark";

const storedTheme = localStorage.getItem("etch-theme");
export const theme = signal<Theme>(
  storedTheme === "light" || storedTheme === "dark" ? storedTheme : "auto",
);

const darkSystem = matchMedia("(prefers-color-scheme: dark)");
/** Styles follow the system by themselves; what is drawn on a canvas needs this. */
export const isSystemDark = signal(darkSystem.matches);
darkSystem.addEventListener("change", ({ matches }) => {
  isSystemDark.value = matches;
});

/** Shortcuts of one character get in the way of speech input, so they can be switched off. */
export const hasShortcuts = signal(localStorage.getItem("etch-shortcuts") !== "false");

language.value = (localStorage.getItem("etch-language") ?? navigator.language).startsWith("zh")
  ? "zh"
  : "en";

effect(() => {
  document.documentElement.lang = language.value === "zh" ? "zh-CN" : "en";
  document.documentElement.dataset.theme = theme.value;
  localStorage.setItem("etch-language", language.value);
  localStorage.setItem("etch-theme", theme.value);
  localStorage.setItem("etch-shortcuts", String(hasShortcuts.value));
});
