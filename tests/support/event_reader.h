// Reads TensorBoard event files by their documented format, independently of stepcast's writer.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct ReadEvent {
  double time = 0;
  std::int64_t step = 0;
  std::map<std::string, double> scalars;
};

/// Protocol buffers, field by field.
class WireReader {
 public:
  explicit WireReader(std::string_view bytes) : bytes_(bytes) {}
  bool at_end() const { return at_ >= bytes_.size(); }
  std::uint64_t varint() {
    std::uint64_t number = 0;
    for (int shift = 0;; shift += 7) {
      const auto byte = static_cast<unsigned char>(bytes_.at(at_++));
      number |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
      if (byte < 0x80) return number;
    }
  }
  template <typename Number>
  Number fixed() {
    Number number;
    std::memcpy(&number, take(sizeof number).data(), sizeof number);
    return number;
  }
  std::string_view text() { return take(varint()); }

 private:
  std::string_view take(std::size_t size) {
    const std::string_view part = bytes_.substr(at_, size);
    EXPECT_EQ(part.size(), size);
    at_ += size;
    return part;
  }
  std::string_view bytes_;
  std::size_t at_ = 0;
};

/// CRC-32C bit by bit, masked.
inline std::uint32_t masked_checksum(std::string_view bytes) {
  std::uint32_t crc = 0xffffffff;
  for (const char byte : bytes) {
    crc ^= static_cast<unsigned char>(byte);
    for (int bit = 0; bit < 8; ++bit) crc = (crc & 1) != 0 ? crc >> 1 ^ 0x82F63B78u : crc >> 1;
  }
  crc = ~crc;
  return (crc >> 15 | crc << 17) + 0xA282EAD8u;
}

inline ReadEvent read_event(std::string_view data, std::string& version) {
  ReadEvent event;
  WireReader fields(data);
  while (!fields.at_end()) {
    const std::uint64_t key = fields.varint();
    if (key == (1 << 3 | 1)) {
      event.time = fields.fixed<double>();
    } else if (key == 2 << 3) {
      event.step = static_cast<std::int64_t>(fields.varint());
    } else if (key == (3 << 3 | 2)) {
      version = fields.text();
    } else if (key == (5 << 3 | 2)) {
      WireReader values(fields.text());
      while (!values.at_end()) {
        EXPECT_EQ(values.varint(), 1u << 3 | 2);
        WireReader value(values.text());
        EXPECT_EQ(value.varint(), 1u << 3 | 2);
        const std::string tag(value.text());
        EXPECT_EQ(value.varint(), 2u << 3 | 5);
        event.scalars[tag] = static_cast<double>(value.fixed<float>());
      }
    } else {
      ADD_FAILURE() << "a field with key " << key;
      break;
    }
  }
  return event;
}

/// Returns the events of the only file in `folder`, without the header events.
inline std::vector<ReadEvent> read_events(const std::string& folder) {
  std::vector<ReadEvent> events;
  const std::filesystem::directory_iterator files(folder);
  const std::filesystem::path path = files->path();
  EXPECT_TRUE(path.filename().string().starts_with("events.out.tfevents.")) << path;
  EXPECT_EQ(std::distance(std::filesystem::directory_iterator(folder), {}), 1);
  std::ifstream in(path, std::ios::binary);
  const std::string text{std::istreambuf_iterator<char>(in), {}};
  std::string version;
  for (std::size_t at = 0; at < text.size();) {
    const std::string_view head = std::string_view(text).substr(at, 12);
    std::uint64_t length = 0;
    std::uint32_t checksum = 0;
    std::memcpy(&length, head.data(), 8);
    std::memcpy(&checksum, head.data() + 8, 4);
    EXPECT_EQ(checksum, masked_checksum(head.substr(0, 8)));
    const std::string_view data = std::string_view(text).substr(at + 12, length);
    std::memcpy(&checksum, text.data() + at + 12 + length, 4);
    EXPECT_EQ(checksum, masked_checksum(data));
    const ReadEvent event = read_event(data, version);
    if (at == 0)
      EXPECT_EQ(version, "brain.Event:2");
    else
      events.push_back(event);
    at += length + 16;
  }
  return events;
}

}  // namespace stepcast
