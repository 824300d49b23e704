#include "sim/apps/interop/timings/event_reader.h"

#include <algorithm>
#include <cstring>

#include "sim/apps/interop/timings/times_recorder.h"
#include "sim/base/numerics/crc32c.h"

namespace stepcast {
namespace {

/// A record has its length and that length's checksum, then its data and their checksum.
constexpr std::size_t kLengthBytes = 8, kChecksumBytes = 4,
                      kRecordHeader = kLengthBytes + kChecksumBytes;

/// The field numbers in TensorBoard's event.proto, summary.proto and tensor.proto.
enum EventField : std::uint8_t { kEventWallTime = 1, kEventStep = 2, kEventSummary = 5 };
enum SummaryField : std::uint8_t { kValueTag = 1, kValueSimple = 2, kValueTensor = 8 };
enum TensorField : std::uint8_t {
  kTensorDtype = 1,
  kTensorContent = 4,
  kTensorFloats = 5,
  kTensorDoubles = 6
};

template <typename Number>
Number little_endian(std::string_view bytes) {
  Number number{};
  if (bytes.size() >= sizeof number) std::memcpy(&number, bytes.data(), sizeof number);
  return number;
}

/// Iterates over the fields of a protocol buffer. A malformed field ends the message.
struct WireFields {
  std::string_view rest;
  std::uint64_t number = 0, integer = 0;
  std::string_view bytes = {};

  std::uint64_t take_varint() {
    std::uint64_t value = 0;
    for (int shift = 0; shift < 64 && !rest.empty(); shift += 7) {
      const auto byte = static_cast<unsigned char>(rest[0]);
      rest.remove_prefix(1);
      value |= std::uint64_t{byte & 0x7FU} << shift;
      if (byte < 0x80) break;
    }
    return value;
  }

  bool next() {
    enum WireKind : std::uint8_t { kVarint = 0, kFixed64 = 1, kDelimited = 2, kFixed32 = 5 };
    const std::uint64_t key = take_varint(), kind = key & 7;
    number = key >> 3;
    integer = kind == kVarint || kind == kDelimited ? take_varint() : 0;
    const std::uint64_t size = kind == kDelimited ? integer
                               : kind == kFixed64 ? 8
                               : kind == kFixed32 ? 4
                                                  : 0;
    if (number == 0 || size > rest.size()) return false;
    bytes = rest.substr(0, size);
    rest.remove_prefix(size);
    return true;
  }
};

WireFields wire_field(std::string_view message, std::uint64_t number) {
  for (WireFields field{message}; field.next();)
    if (field.number == number) return field;
  return {};
}

/// Returns the number in a Summary.Value, or nothing if it has anything but one float or double.
std::optional<double> scalar_in(std::string_view value) {
  constexpr std::uint64_t kFloat = 1, kDouble = 2;
  if (const WireFields simple = wire_field(value, kValueSimple); !simple.bytes.empty())
    return little_endian<float>(simple.bytes);
  const std::string_view tensor = wire_field(value, kValueTensor).bytes;
  const std::uint64_t dtype = wire_field(tensor, kTensorDtype).integer;
  for (const TensorField field : {kTensorContent, kTensorFloats, kTensorDoubles}) {
    const std::string_view bytes = wire_field(tensor, field).bytes;
    if (dtype == kFloat && bytes.size() == sizeof(float)) return little_endian<float>(bytes);
    if (dtype == kDouble && bytes.size() == sizeof(double)) return little_endian<double>(bytes);
  }
  return std::nullopt;
}

double date_of_event(std::string_view event) {
  const auto date = little_endian<double>(wire_field(event, kEventWallTime).bytes);
  return date > 0 && date < kMaxLoggedNumber ? date : 0;
}

void record_event(std::string_view event, TimesRecorder& recorder) {
  const auto step = static_cast<double>(wire_field(event, kEventStep).integer);
  for (WireFields value{wire_field(event, kEventSummary).bytes}; value.next();) {
    const std::string_view tag = wire_field(value.bytes, kValueTag).bytes;
    const double scalar = scalar_in(value.bytes).value_or(kMaxLoggedNumber);
    if ((std::abs(scalar) < kMaxLoggedNumber || !std::isfinite(scalar)) && step < kMaxLoggedNumber)
      recorder.add_scalar(tag, scalar, step, date_of_event(event));
  }
}

/// Returns whether the first `size` bytes are followed by their checksum.
bool has_checksum(std::string_view bytes, std::size_t size) {
  return bytes.size() >= size + kChecksumBytes &&
         masked_crc(bytes.substr(0, size)) == little_endian<std::uint32_t>(bytes.substr(size));
}

}  // namespace

bool is_event_stream(ByteStream& bytes) {
  return has_checksum(bytes.peek(kRecordHeader), kLengthBytes);
}

double first_event_date(ByteStream& bytes) {
  return is_event_stream(bytes) ? date_of_event(bytes.peek(2 * kRecordHeader).substr(kRecordHeader))
                                : 0;
}

void record_events(ByteStream bytes, TimesRecorder& recorder,
                   const std::function<void()>& after_record) {
  for (std::int64_t record = 1; bytes.peek(kRecordHeader).size() == kRecordHeader; ++record) {
    const auto reject = [&] {
      recorder.note_unread("the events from the corrupt record " + std::to_string(record) + " on");
    };
    if (!is_event_stream(bytes)) return reject();
    const auto size = little_endian<std::uint64_t>(bytes.peek(kLengthBytes));
    bytes.consume(kRecordHeader);
    // Larger records hold graphs and images, and are skipped.
    if (size <= kMaxLineBytes) {
      const std::string_view data = bytes.peek(size + kChecksumBytes);
      if (data.size() < size + kChecksumBytes) return;
      if (!has_checksum(data, size)) return reject();
      record_event(data.substr(0, size), recorder);
    }
    for (std::uint64_t left = size + kChecksumBytes; left > 0;) {
      const std::size_t count = bytes.peek(std::min<std::uint64_t>(left, kPieceOfStream)).size();
      if (count == 0) return;
      bytes.consume(count);
      left -= count;
    }
    if (after_record) after_record();
  }
}

}  // namespace stepcast
