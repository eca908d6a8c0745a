export { Watch as Changes } from "./watch";
