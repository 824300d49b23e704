// Writes TensorBoard event files: named scalars by step. A file is a sequence of little-endian
// records: length (8 bytes), masked CRC-32C of the length, data, masked CRC-32C of the data. The
// data is an `Event` protocol buffer [TensorBoard, tensorflow/core/lib/io/record_writer.cc;
// tensorboard/compat/proto/event.proto].
//
//   EventFile events("runs/tp-2");                       // tensorboard --logdir runs
//   events.add(seconds, 7, {{"loss", 1.5}});
#pragma once

#include <cstdint>
#include <fstream>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct EventScalar {
  /// The scalar's name, such as "wait/tensor-parallel communication". TensorBoard groups scalars by
  /// the text before "/".
  std::string tag;
  double value = 0;
};

/// Returns the header record of a TensorBoard event file. `time` is in seconds since 1970.
std::string first_event_record(double time);
/// Returns a TensorBoard record with the scalars of one step. `time` is in seconds since 1970.
std::string scalar_event_record(double time, std::int64_t step,
                                std::span<const EventScalar> scalars);

/// Returns an unused path in `folder` that TensorBoard reads as an event file.
std::string new_event_file(const std::string& folder, double time);

/// An append-only event file, which TensorBoard can read while it is being written.
class EventFile {
 public:
  /// Creates a file in `folder`, and the folder if necessary. Throws Error(kIo).
  explicit EventFile(const std::string& folder);

  void add(double time, std::int64_t step, std::span<const EventScalar> scalars);
  /// Flushes the added records to the operating system. Throws Error(kIo), e.g. if the disk is
  /// full.
  void flush();

 private:
  std::string path_;
  std::ofstream out_;
};

}  // namespace stepcast
