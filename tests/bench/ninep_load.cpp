// jetway-ninep-load: a 9P2000.L client that repeats one operation and measures its speed.
//
//     round-trips   walk, open, read, clunk of a file
//     reads         8 KiB reads of a file, 16 at once
//     requests      writes 64 bytes to a file, and reads the answer
//     envelopes     the same request to a service, as an envelope
//
// All calls block, because the program only waits for the server.
#include <fcntl.h>

#include <CLI/CLI.hpp>
#include <deque>

#include "protocols/ninep/file.h"
#include "tests/bench/compare_wire.h"
#include "tests/bench/load.h"

namespace {

using namespace jetway;
using namespace jetway::bench;
using namespace jetway::ninep;

constexpr Fid root = 0;
constexpr Fid file = 1;
constexpr std::uint32_t largest_message = 1U << 20U;
constexpr std::size_t read_size = std::size_t{256} << 10U;
constexpr std::array<std::uint8_t, 64> question{};

// A connection with one file open at a time.
class Client {
public:
    Client(int fd, const std::string& aname) : fd_(fd) {
        reader_.set_most(largest_message);
        Message version = request_of(Type::tversion, no_fid);
        version.msize = 65'536;
        version.version = "9P2000.L";
        call(version, no_tag);
        Message attach = request_of(Type::tattach, root);
        attach.uname = "root";
        attach.aname = aname;
        attach.n_uname = 0;
        call(attach);
    }

    void open(const File::Names& path, std::uint32_t flags) {
        Message walk = request_of(Type::twalk, root);
        walk.newfid = file;
        for (const std::string& name : path) {
            walk.names.push_back(name);
        }
        call(walk);
        Message open = request_of(Type::tlopen, file);
        open.flags = flags;
        call(open);
    }

    void call(const Message& message, Tag tag = 1) {
        send(message, tag);
        take();
    }

    void send(Message message, Tag tag) const {
        message.tag = tag;
        base::Bytes bytes;
        append_message(bytes, message, Dialect::linux);
        write_all(fd_, bytes);
    }

    // Waits for the next answer and returns its tag. An error answer ends the program.
    Tag take() {
        const auto note = [this](base::ByteView whole) {
            const Message answer = value_of(read_message(whole, Dialect::linux));
            if (answer.type == Type::rlerror) {
                errx(1, "error %u", answer.ecode);
            }
            answered_.push_back(answer.tag);
            return true;
        };
        while (answered_.empty()) {
            if (const auto fed = reader_.feed(receive(fd_, space_), note); !fed) {
                errx(1, "%s", fed.error().detail.c_str());
            }
        }
        const Tag tag = answered_.front();
        answered_.pop_front();
        return tag;
    }

private:
    int fd_;
    base::Bytes space_ = base::Bytes(read_size);
    MessageReader reader_;
    std::deque<Tag> answered_;
};

Message read_of(std::uint64_t offset, std::uint32_t count) {
    Message read = request_of(Type::tread, file);
    read.offset = offset;
    read.count = count;
    return read;
}

void read_pipelined(Client& client, Seconds length) {
    constexpr Tag at_once = 16;
    constexpr std::uint32_t size = 8'192;
    constexpr std::uint64_t span = 1U << 20U;  // reads this part of the file again and again
    std::uint64_t reads = 0;
    const auto start_read = [&](Tag tag) {
        client.send(read_of(reads++ * size % span, size), tag);
    };
    for (Tag tag = 0; tag < at_once; ++tag) {
        start_read(tag);
    }
    repeat(length, [&] { start_read(client.take()); });
}

void ask_with_envelopes(int fd, const std::string& service, Seconds length) {
    base::Bytes space(read_size);
    envelope::FrameReader reader(largest_message);
    const auto exchange = [&](const std::string& request, envelope::Kind answer) {
        write_all(fd, base::as_bytes(request));
        for (bool came = false; !came;) {
            reader.feed(receive(fd, space), nullptr, [&](const envelope::Frame& frame) {
                envelope::EnvelopeView view;
                if (frame.kind == envelope::Kind::envelope &&
                    envelope::read_envelope(frame.body, view) == nullptr && !view.error.empty()) {
                    errx(1, "refused: %s", envelope::read_error(view.error).code.c_str());
                }
                came = came || frame.kind == answer;
                return true;
            });
        }
    };
    exchange(hello_frame({}), envelope::Kind::hello);
    const base::Bytes id{1};
    envelope::EnvelopeFields request;
    request.destination = service;
    request.id = id;
    repeat(length, [&] { exchange(envelope_frame(request, question), envelope::Kind::envelope); });
}

}  // namespace

int main(int argc, char** argv) {
    std::string load;
    std::string address;
    std::string name;
    std::string aname = "/";
    double seconds = 1;
    CLI::App app("Repeats one 9P operation");
    app.add_option("LOAD", load)
        ->required()
        ->check(CLI::IsMember({"round-trips", "reads", "requests", "envelopes"}));
    app.add_option("ADDRESS", address)->required();
    app.add_option("NAME", name, "of the file, or of the service")->required();
    app.add_option("ANAME", aname, "the tree to attach");
    app.add_option("--seconds", seconds);
    CLI11_PARSE(app, argc, argv);
    const int fd = dial(address_of(address));
    const Seconds length(seconds);
    if (load == "envelopes") {
        ask_with_envelopes(fd, name, length);
        return 0;
    }
    Client client(fd, aname);
    const File::Names path = split_path(name);
    if (load == "round-trips") {
        repeat(length, [&] {
            client.open(path, O_RDONLY);
            client.call(read_of(0, 4'096));
            client.call(request_of(Type::tclunk, file));
        });
    } else if (load == "reads") {
        client.open(path, O_RDONLY);
        read_pipelined(client, length);
    } else {
        client.open(path, O_RDWR);
        Message write = request_of(Type::twrite, file);
        write.data = question;
        repeat(length, [&] {
            client.call(write);
            client.call(read_of(0, 4'096));
        });
    }
}
