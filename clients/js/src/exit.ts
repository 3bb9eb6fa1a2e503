// One listener for the end of the process, which all clients share.

const listeners = new Set<() => void>();

function tellAll(): void {
  for (const listener of listeners) {
    listener();
  }
}

/** Calls `work` when the process exits, and returns how to stop that. The event loop doesn't run afterwards. */
export function onExit(work: () => void): () => void {
  if (listeners.size === 0) {
    process.on("exit", tellAll);
  }
  listeners.add(work);
  return () => {
    listeners.delete(work);
    if (listeners.size === 0) {
      process.off("exit", tellAll);
    }
  };
}
