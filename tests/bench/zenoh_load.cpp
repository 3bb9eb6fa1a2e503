// The roles of library_load.cpp with Zenoh's C library, and Zenoh's router. ROUTER is a configuration file.
// tests/bench/libraries compiles it, since Debian lacks that library.
#if __has_include(<zenoh.h>)
#include <semaphore.h>
#include <zenoh.h>

#include "tests/bench/library_load.h"

namespace jetway::bench {
namespace {

class Zenoh {
public:
    explicit Zenoh(const LibraryLoad& load) : load_(load) {
        zc_init_log_from_env_or("error");
        z_owned_config_t config;
        require(zc_config_from_file(&config, load.router.c_str()) == 0 &&
                    z_open(&session_, z_move(config), nullptr) == 0,
                "z_open");
        z_view_keyexpr_from_str(&key_, load.name.c_str());
        z_bytes_copy_from_str(&data_, std::string(load.bytes, 'x').c_str());
        z_bytes_copy_from_str(&probe_, "x");
        sem_init(&room_, 0, static_cast<unsigned>(load.width));
    }

    void count() {
        const auto on_sample = [](z_loaned_sample_t* sample, void* self) {
            static_cast<Zenoh*>(self)->load_.count(z_bytes_len(z_sample_payload(sample)));
        };
        z_owned_closure_sample_t closure;
        z_closure_sample(&closure, on_sample, nullptr, this);
        require(z_declare_background_subscriber(z_loan(session_), z_loan(key_), z_move(closure),
                                                nullptr) == 0,
                "subscribing");
    }

    void echo() {
        const auto on_query = [](z_loaned_query_t* query, void*) {
            z_owned_bytes_t payload;
            z_bytes_clone(&payload, z_query_payload(query));
            z_query_reply(query, z_query_keyexpr(query), z_move(payload), nullptr);
        };
        z_owned_closure_query_t closure;
        z_closure_query(&closure, on_query, nullptr, nullptr);
        require(z_declare_background_queryable(z_loan(session_), z_loan(key_), z_move(closure),
                                               nullptr) == 0,
                "serving");
    }

    void send() {
        z_publisher_options_t options;
        z_publisher_options_default(&options);
        options.congestion_control = Z_CONGESTION_CONTROL_BLOCK;
        z_owned_publisher_t publisher;
        require(z_declare_publisher(z_loan(session_), &publisher, z_loan(key_), &options) == 0,
                "declaring a publisher");
        const auto put = [&](const z_owned_bytes_t& data, z_publisher_put_options_t* how) {
            z_owned_bytes_t payload;
            z_bytes_clone(&payload, z_loan(data));
            z_publisher_put(z_loan(publisher), z_move(payload), how);
        };
        load_.probe(load_.width, [&] { put(probe_, nullptr); });
        if (load_.role == "publish") {
            while (true) {
                put(data_, nullptr);
            }
        }
        if (load_.role != "send_headers") {
            load_.flood(1, [&] { put(data_, nullptr); });
        }
        std::uint64_t number = 0;
        load_.flood(1, [&] {
            z_owned_bytes_t header;
            z_bytes_copy_from_str(&header, ("number" + std::to_string(++number)).c_str());
            z_publisher_put_options_t how;
            z_publisher_put_options_default(&how);
            how.attachment = z_move(header);
            put(data_, &how);
        });
    }

    void request() {
        z_querier_options_t options;
        z_querier_options_default(&options);
        options.consolidation = z_query_consolidation_none();
        z_owned_querier_t querier;
        require(z_declare_querier(z_loan(session_), &querier, z_loan(key_), &options) == 0,
                "declaring a querier");
        const auto ask = [&](const z_owned_bytes_t& data) {
            z_owned_bytes_t payload;
            z_bytes_clone(&payload, z_loan(data));
            z_querier_get_options_t how;
            z_querier_get_options_default(&how);
            how.payload = z_move(payload);
            z_owned_closure_reply_t closure;
            z_closure_reply(&closure, on_reply, nullptr, this);
            z_querier_get(z_loan(querier), "", z_move(closure), &how);
        };
        load_.probe(1, [&] { ask(probe_); });
        while (sem_wait(&room_) == 0) {
            ask(data_);
        }
    }

private:
    static void on_reply(z_loaned_reply_t* reply, void* context) {
        if (z_reply_is_ok(reply)) {
            Zenoh& self = *static_cast<Zenoh*>(context);
            const std::size_t size = z_bytes_len(z_sample_payload(z_reply_ok(reply)));
            self.load_.count(size);
            if (size == self.load_.bytes) {
                sem_post(&self.room_);
            }
        }
    }

    const LibraryLoad& load_;
    z_owned_session_t session_;
    z_view_keyexpr_t key_;
    z_owned_bytes_t data_;
    z_owned_bytes_t probe_;
    sem_t room_;  // for further requests
};

}  // namespace
}  // namespace jetway::bench

int main(int count, char** words) {
    const jetway::bench::LibraryLoad load(count, words);
    jetway::bench::Zenoh zenoh(load);
    if (load.role == "count" || load.role == "subscribe") {
        zenoh.count();
    } else if (load.role == "echo") {
        zenoh.echo();
    } else if (load.role == "request") {
        zenoh.request();
    } else if (load.role != "router") {
        zenoh.send();
    }
    ::pause();
}
#endif
