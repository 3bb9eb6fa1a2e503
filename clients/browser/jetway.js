// Deprecated: the earlier place of the `Jetway` class. It needs `npm ci && npm run build` in ../js.
export { frame, frames, Jetway, JetwayError, VERSION } from "../js/dist/browser.js";
