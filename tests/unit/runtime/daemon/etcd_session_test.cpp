#include "runtime/daemon/discovery/etcd_session.h"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>
#include <set>

#include "envelope/digest.h"

namespace jetway::daemon::testing {

namespace {

using envelope::Json;

// An etcd whose pages have one key.
struct FakeEtcd {
    static std::string decoded(const Json& text) {
        return std::string(base::as_text(*envelope::from_base64(text.get<std::string>())));
    }

    Json answer(const std::string& path, const Json& request) {
        if (path.ends_with("grant")) {
            return {{"ID", *leases.insert(std::to_string(++grants)).first}};
        }
        if (path.ends_with("keepalive")) {
            const bool known = leases.contains(request["ID"].get<std::string>());
            return {{"result", known ? Json{{"TTL", "15"}} : request}};
        }
        if (path.ends_with("put")) {
            ++puts;
            return {{"prev_kv", std::exchange(keys[decoded(request["key"])], request)}};
        }
        if (path.ends_with("revoke")) {
            std::erase_if(keys,
                          [&](const auto& one) { return one.second["lease"] == request["ID"]; });
            return Json::object();
        }
        const auto first = keys.lower_bound(decoded(request["key"]));
        if (first == keys.end()) {
            return Json::object();
        }
        return {{"kvs", Json::array({first->second})}, {"more", std::next(first) != keys.end()}};
    }

    // Answers enough requests for several lists. Returns the code of the last problem.
    std::string serve(EtcdSession& session) {
        std::string problem;
        for (int count = 0; count < 20; ++count) {
            const EtcdSession::Request request = session.next_request();
            const Json body = request.path == failing_path
                                  ? Json{{"error", "no leader"}}
                                  : answer(request.path, Json::parse(request.json));
            const EtcdSession::Outcome outcome = session.on_answer(200, body.dump());
            problem = outcome.problem ? outcome.problem->code : problem;
        }
        return problem;
    }

    EtcdSession join(const std::string& machine, const std::string& address) {
        EtcdSession session("", machine);
        session.set_address(address);
        serve(session);
        return session;
    }

    Json& key_of_a() { return keys.at("/machines/a"); }

    std::map<std::string, Json> keys;
    std::set<std::string> leases;
    std::string failing_path;
    int grants = 0;
    int puts = 0;
};

}  // namespace

TEST_SUITE("daemon.etcd_session") {
    TEST_CASE("a key that has become wrong is written again, once") {
        FakeEtcd etcd;
        EtcdSession session = etcd.join("a", "a:1");
        std::string address = "a:1";
        SUBCASE("deleted") {
            etcd.keys.clear();
        }
        SUBCASE("overwritten") {
            etcd.key_of_a()["value"] = "eA==";
        }
        SUBCASE("without its lease") {
            etcd.key_of_a().erase("lease");
        }
        SUBCASE("restored from a backup") {
            etcd.leases.clear();
            etcd.key_of_a()["lease"] = "77";
        }
        SUBCASE("another address") {
            address = "a:2";
            session.set_address(address);
        }
        CHECK(etcd.serve(session).empty());
        CHECK(FakeEtcd::decoded(etcd.key_of_a()["value"]) == address);
        CHECK(etcd.key_of_a()["lease"] == *etcd.leases.begin());
        CHECK(etcd.puts == 2);
    }

    TEST_CASE("a machine that loses its address removes its key") {
        FakeEtcd etcd;
        EtcdSession session = etcd.join("a", "a:1");
        session.set_address("");
        etcd.serve(session);
        CHECK(etcd.keys.empty());
    }

    TEST_CASE("refused writes cost neither the lease nor any page of the list") {
        for (const char* path : {"/v3/lease/grant", "/v3/lease/keepalive", "/v3/kv/put"}) {
            FakeEtcd etcd;
            etcd.join("b", "b:1");
            etcd.join("c", "c:1");
            etcd.failing_path = path;
            EtcdSession session = etcd.join("a", "a:1");
            CHECK(session.machines() == EtcdSession::Addresses{{"b", "b:1"}, {"c", "c:1"}});
            etcd.failing_path = "/v3/kv/range";
            CHECK(etcd.serve(session) == "http");
            CHECK(session.machines().size() == 2);
            CHECK(etcd.keys.size() == 3);
            CHECK(etcd.grants == 3);
        }
    }

    TEST_CASE("a new router takes the key of its name, but leaves it to one that still runs") {
        FakeEtcd etcd;
        EtcdSession original = etcd.join("a", "a:1");
        EtcdSession clone = etcd.join("a", "a:2");
        CHECK(FakeEtcd::decoded(etcd.key_of_a()["value"]) == "a:2");
        etcd.serve(original);
        CHECK(etcd.serve(clone) == "duplicate-machine");
        CHECK(FakeEtcd::decoded(etcd.key_of_a()["value"]) == "a:1");
        etcd.keys.clear();
        etcd.serve(clone);
        CHECK(FakeEtcd::decoded(etcd.key_of_a()["value"]) == "a:2");
    }
}

}  // namespace jetway::daemon::testing
