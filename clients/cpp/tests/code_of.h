#pragma once

#include <jetway/error.h>

// The code of the error that a function throws; empty if it throws none.
template <class Code>
std::string code_of(const Code& code) {
    try {
        code();
    } catch (const jetway::JetwayError& error) {
        return error.code;
    }
    return "";
}
