// Tells people who know the wildcards of MQTT or NATS what a filter takes instead.

import { JetwayError, notRun } from "./error.js";
import { packTopic } from "./publisher.js";

const FOREIGN_WILDCARDS = new Map([["#", "**"], ["+", "*"], [">", "**"]]);

/** Throws JetwayError `bad-topic`. */
export function checkFilter(filter: string): void {
  try {
    packTopic("filter", filter);
  } catch (error) {
    if (error instanceof JetwayError && ["*", "**", ...FOREIGN_WILDCARDS.keys()].includes(String(filter).split("/")[0] ?? "")) {
      throw notRun(new JetwayError(error.code, `${error.message}. The first part is a name and can't be a wildcard`));
    }
    throw error;
  }
  const meant = filter.split("/").map((part) => FOREIGN_WILDCARDS.get(part) ?? part).join("/");
  if (meant !== filter) {
    throw notRun(new JetwayError("bad-topic", `\`${filter}\` has a wildcard of MQTT or NATS: write \`${meant}\``));
  }
}
