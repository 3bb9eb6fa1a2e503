#include "runtime/haproxy/command.h"

#include <utility>

namespace jetway::haproxy {

namespace {

constexpr base::Duration patience = std::chrono::seconds(5);
constexpr std::size_t longest_answer = std::size_t{64} << 20U;  // bytes

}  // namespace

// HAProxy answers when our side has ended.
Command::Command(io::Loop& loop, const std::string& socket, std::string command, Done on_done)
    : command_(std::move(command)),
      on_done_(std::move(on_done)),
      dialler_(loop, io::Endpoint::unix_socket(socket), patience,
               [this](base::Result<std::unique_ptr<io::Stream>> stream) {
                   if (!stream) {
                       return finish(stream.error());
                   }
                   stream_ = std::move(*stream);
                   stream_->set_handler(this);
                   stream_->start_reading();
                   std::vector<io::WriteChunk> chunks(1);
                   chunks[0].own.assign(command_.begin(), command_.end());
                   stream_->write(std::move(chunks));
                   stream_->end_writing();
               }),
      limit_(loop, [this] {
          finish(base::Error{"ETIMEDOUT", "HAProxy doesn't answer"});
      }) {
    limit_.set(loop.now() + patience);
}

void Command::on_read(base::ByteView bytes, const std::shared_ptr<base::Bytes>& /*owner*/) {
    answer_ += base::as_text(bytes);
    if (answer_.size() > longest_answer) {
        finish(base::Error{"EFBIG", "HAProxy's answer is too long"});
    }
}

void Command::on_closed(const base::Error& why) {
    finish(why.code == "EOF" ? base::Result<std::string>(std::move(answer_)) : why);
}

void Command::finish(base::Result<std::string> answer) {
    limit_.cancel();
    if (stream_ != nullptr) {
        stream_->close();
    }
    const Done done = std::move(on_done_);
    done(std::move(answer));
}

}  // namespace jetway::haproxy
