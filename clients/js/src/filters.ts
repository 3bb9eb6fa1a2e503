// Tells people who know the wildcards of MQTT or NATS what a filter takes instead.

import { JetwayError, notRun } from "./error.js";
import { packTopic } from "./publisher.js";

const FOREIGN_WILDCARDS = ["#", "+", ">"];

/** Throws JetwayError `bad-topic`. */
export function checkFilter(filter: string): void {
  try {
    packTopic("filter", filter);
  } catch (error) {
    if (error instanceof JetwayError && ["*", "**", ...FOREIGN_WILDCARDS].includes(String(filter).split("/")[0] ?? "")) {
      throw notRun(new JetwayError(error.code, `${error.message}. The first part is a name and can't be a wildcard`));
    }
    throw error;
  }
}

export function warningOf(filter: string): string | undefined {
  const part = filter.split("/").find((one) => FOREIGN_WILDCARDS.includes(one));
  return part && `\`${filter}\` has the part \`${part}\`, which is no wildcard and matches only itself. ` +
    "After the name, `*` matches one part, and a final `**` the rest";
}
