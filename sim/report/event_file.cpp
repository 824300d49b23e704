#include "sim/report/event_file.h"

#include <unistd.h>

#include <array>
#include <bit>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <system_error>

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/base/numerics/crc32c.h"

namespace stepcast {
namespace {

template <typename Number>
void append(std::string& out, Number number) {
  static_assert(std::endian::native == std::endian::little, "records are little-endian");
  out.append(reinterpret_cast<const char*>(&number), sizeof number);
}

/// Protocol buffer wire types. Each field is encoded as a key, which holds the field number and the
/// wire type, followed by the value.
enum WireType : std::uint8_t { kVarint = 0, kEightBytes = 1, kLengthFirst = 2, kFourBytes = 5 };

void append_varint(std::string& out, std::uint64_t number) {
  for (; number >= 0x80; number >>= 7) out += static_cast<char>(number | 0x80);
  out += static_cast<char>(number);
}
void append_key(std::string& out, int field, WireType type) {
  out += static_cast<char>(field << 3 | type);
}
void append_text(std::string& out, int field, std::string_view text) {
  append_key(out, field, kLengthFirst);
  append_varint(out, text.size());
  out += text;
}

std::string record(const std::string& data) {
  std::string out;
  append(out, static_cast<std::uint64_t>(data.size()));
  append(out, masked_crc(out));
  out += data;
  append(out, masked_crc(data));
  return out;
}

std::string event_at(double time) {
  std::string event;
  append_key(event, 1, kEightBytes);
  append(event, time);
  return event;
}

}  // namespace

std::string new_event_file(const std::string& folder, double time) {
  std::array<char, 256> host{};
  if (::gethostname(host.data(), host.size() - 1) != 0) host = {'h', 'o', 's', 't'};
  const std::string first = folder + "/events.out.tfevents." +
                            std::to_string(static_cast<std::int64_t>(time)) + "." + host.data() +
                            "." + std::to_string(::getpid());
  std::string path = first;
  for (int again = 1; ::access(path.c_str(), F_OK) == 0; ++again)
    path = first + "." + std::to_string(again);
  return path;
}

std::string first_event_record(double time) {
  std::string event = event_at(time);
  append_text(event, 3, "brain.Event:2");
  return record(event);
}

std::string scalar_event_record(double time, std::int64_t step,
                                std::span<const EventScalar> scalars) {
  std::string summary;
  for (const EventScalar& scalar : scalars) {
    std::string value;
    append_text(value, 1, scalar.tag);
    append_key(value, 2, kFourBytes);
    append(value, static_cast<float>(scalar.value));
    append_text(summary, 1, value);
  }
  std::string event = event_at(time);
  append_key(event, 2, kVarint);
  append_varint(event, static_cast<std::uint64_t>(step));
  append_text(event, 5, summary);
  return record(event);
}

EventFile::EventFile(const std::string& folder) {
  check_can_write_into(folder);
  std::error_code wrong;
  std::filesystem::create_directories(folder, wrong);
  if (wrong)
    throw Error(ErrorKind::kIo, {{.file = folder, .message = "cannot create: " + wrong.message()}});
  const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
  path_ = new_event_file(folder, now.count());
  out_.open(path_, std::ios::binary);
  out_ << first_event_record(now.count());
  flush();
}

void EventFile::add(double time, std::int64_t step, std::span<const EventScalar> scalars) {
  out_ << scalar_event_record(time, step, scalars);
}

void EventFile::flush() {
  errno = 0;
  if (out_.flush()) return;
  const int number = errno;
  throw Error(
      ErrorKind::kIo,
      {{.file = path_,
        .message = "cannot write: " + std::generic_category().message(number ? number : EIO)}});
}

}  // namespace stepcast
