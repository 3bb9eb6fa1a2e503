// The functions that make commands. Each takes the words after its verb, and returns the error
// `usage` if they make no sense.
#pragma once

#include "faces/console/command.h"
#include "faces/console/words.h"

namespace jetway::console {

using Made = base::Result<CommandPtr>;

Made make_routes(const Words& words);
Made make_graph(const Words& words);
Made make_policy(const Words& words);
Made make_split(const Words& words);
Made make_rollout(const Words& words);
Made make_history(const Words& words);
Made make_ping(const Words& words);
Made make_trace(const Words& words);
Made make_drain(const Words& words);  // also for `undrain`
Made make_events(const Words& words);
Made make_ledger(const Words& words);
Made make_members(const Words& words);
Made make_pools(const Words& words);
Made make_topics(const Words& words);
Made make_outbox(const Words& words);
Made make_decisions(const Words& words);
Made make_config(const Words& words);
Made make_doctor(const Words& words);

// One ping or one trace with `--json`. They leave it to the router to refuse the destination.
CommandPtr make_json_ping(std::string destination);
CommandPtr make_json_trace(std::string destination);

}  // namespace jetway::console
