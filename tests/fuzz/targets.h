// The fuzz targets. Each takes any bytes, and ends the program (base/ensure.h) if the
// tested code breaks one of its promises. fuzzer.cpp runs one target with libFuzzer, and
// replay.cpp runs all of them over the corpus.
#pragma once

#include <array>
#include <string_view>

#include "base/bytes.h"

namespace jetway::fuzz {

void frames(base::ByteView bytes);
void cursor(base::ByteView bytes);
void hello(base::ByteView bytes);
void envelopes(base::ByteView bytes);
void announce(base::ByteView bytes);
void gossip(base::ByteView bytes);
void control(base::ByteView bytes);
void json(base::ByteView bytes);
void deployment(base::ByteView bytes);
void terminal(base::ByteView bytes);
void routers(base::ByteView bytes);
void websocket(base::ByteView bytes);
void upgrade(base::ByteView bytes);
void http(base::ByteView bytes);
void debug_session(base::ByteView bytes);
void ninep_message(base::ByteView bytes);
void ninep_session(base::ByteView bytes);
void ninep_tree(base::ByteView bytes);
void ninep_mount(base::ByteView bytes);
void streams(base::ByteView bytes);
void stream_ends(base::ByteView bytes);
void names(base::ByteView bytes);
void client_codec(base::ByteView bytes);
void routing_file(base::ByteView bytes);
void records(base::ByteView bytes);
void enrollment(base::ByteView bytes);
void mesh_file(base::ByteView bytes);
void proxy_session(base::ByteView bytes);
void job_notes(base::ByteView bytes);
void flows(base::ByteView bytes);
void topic_frames(base::ByteView bytes);
void topic_feeds(base::ByteView bytes);
void ring(base::ByteView bytes);

struct Target {
    std::string_view name;  // also the name of its folder in the corpus
    void (*run)(base::ByteView);
};

inline constexpr std::array targets = {
    Target{"frames", frames},
    Target{"cursor", cursor},
    Target{"hello", hello},
    Target{"envelopes", envelopes},
    Target{"announce", announce},
    Target{"gossip", gossip},
    Target{"control", control},
    Target{"json", json},
    Target{"deployment", deployment},
    Target{"terminal", terminal},
    Target{"routers", routers},
    Target{"websocket", websocket},
    Target{"upgrade", upgrade},
    Target{"http", http},
    Target{"debug_session", debug_session},
    Target{"ninep_message", ninep_message},
    Target{"ninep_session", ninep_session},
    Target{"ninep_tree", ninep_tree},
    Target{"ninep_mount", ninep_mount},
    Target{"streams", streams},
    Target{"stream_ends", stream_ends},
    Target{"names", names},
    Target{"client_codec", client_codec},
    Target{"routing_file", routing_file},
    Target{"records", records},
    Target{"enrollment", enrollment},
    Target{"mesh_file", mesh_file},
    Target{"proxy_session", proxy_session},
    Target{"job_notes", job_notes},
    Target{"flows", flows},
    Target{"topic_frames", topic_frames},
    Target{"topic_feeds", topic_feeds},
    Target{"ring", ring},
};

}  // namespace jetway::fuzz
