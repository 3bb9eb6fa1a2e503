// Finds the router's socket in the same place as the `jetway` command.

import { lstatSync, readdirSync, type Stats, statSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";

const SYSTEM_FOLDER = "/run/jetway";
const OTHERS_WRITE = 0o022;
const STICKY = 0o1000;

/** The folder with this user's router, or else with the system's. */
export function routerFolder(own = ownFolder(), system = SYSTEM_FOLDER): string {
  return [own, system].find(hasSockets) ?? own;
}

function ownFolder(): string {
  const user = process.geteuid?.() ?? 0;
  const runtime = process.env.XDG_RUNTIME_DIR;
  return user === 0 ? SYSTEM_FOLDER : runtime ? join(runtime, "jetway") : `/tmp/jetway-${user}`;
}

function socketsIn(folder: string): string[] {
  checkFolder(folder);
  return readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isSocket() && entry.name.endsWith(".sock"))
    .map((entry) => join(folder, entry.name)).sort();
}

function hasSockets(folder: string): boolean {
  try {
    return socketsIn(folder).length > 0;
  } catch {
    return false; // it is missing, or not safe
  }
}

/** The socket of this machine's router. Throws an Error if there is none, or no clear choice. */
export function findRouter(folder = routerFolder()): string {
  const ours = join(folder, `${hostname()}.sock`);
  let sockets: string[];
  try {
    sockets = socketsIn(folder);
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === "ENOENT" ? new Error("it isn't running") : error;
  }
  if (sockets.length === 1) {
    return sockets[0]!;
  }
  if (sockets.length === 0 || sockets.includes(ours)) {
    return ours;
  }
  throw new Error(`there are several routers here. Set JETWAY_SOCKET to one of ${sockets.join(", ")}`);
}

// Somebody else's folder could have a false router.
function checkFolder(folder: string): void {
  const above = dirname(folder);
  const parent = statSync(above);
  const found = lstatSync(folder);
  const user = process.geteuid?.() ?? 0;
  const ours = ({ uid }: Stats) => uid === user || uid === 0;
  if (ours(parent) && (parent.mode & OTHERS_WRITE) === 0) {
    return; // nobody else could have made it
  }
  let why = "";
  if (!ours(parent) || (parent.mode & STICKY) === 0) {
    why = `others can replace it, because they can write to ${above}`;
  } else if (!found.isDirectory()) {
    why = "it is not a folder, but a link or a file";
  } else if (!ours(found)) {
    why = `it belongs to user ${found.uid}, not to you (user ${user})`;
  } else if ((found.mode & OTHERS_WRITE) !== 0) {
    why = `others can write to it: try chmod go-w ${folder}`;
  }
  if (why !== "") {
    throw new Error(`the folder ${folder} is not safe: ${why}. Remove it, or set JETWAY_SOCKET`);
  }
}
