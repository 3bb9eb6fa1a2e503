// Runs each doctest case under the watchdog, and names the skipped ones. A case that is long by
// design calls watchdog::raise_limit().
#pragma once

#include <doctest/doctest.h>

#include <iostream>
#include <string>

#include "watchdog.h"

namespace jetway::watchdog {

class Listener : public doctest::IReporter {
public:
    explicit Listener(const doctest::ContextOptions& /*options*/) {}

    void test_case_start(const doctest::TestCaseData& test) override { start(name_of(test)); }
    void test_case_end(const doctest::CurrentTestCaseStats& /*stats*/) override { stop(); }
    void test_case_skipped(const doctest::TestCaseData& test) override {
        if (test.m_skip) {
            std::cout << "skipped: " << test.m_name << ": see " << place_of(test) << '\n';
        }
    }

    void report_query(const doctest::QueryData& /*query*/) override {}
    void test_run_start() override {}
    void test_run_end(const doctest::TestRunStats& /*stats*/) override {}
    void test_case_reenter(const doctest::TestCaseData& /*test*/) override {}
    void test_case_exception(const doctest::TestCaseException& /*exception*/) override {}
    void subcase_start(const doctest::SubcaseSignature& /*subcase*/) override {}
    void subcase_end() override {}
    void log_assert(const doctest::AssertData& /*assertion*/) override {}
    void log_message(const doctest::MessageData& /*message*/) override {}

private:
    static std::string place_of(const doctest::TestCaseData& test) {
        return std::string(test.m_file.c_str()) + ":" + std::to_string(test.m_line);
    }
    static std::string name_of(const doctest::TestCaseData& test) {
        return place_of(test) + ": " + test.m_name;
    }
};

}  // namespace jetway::watchdog
