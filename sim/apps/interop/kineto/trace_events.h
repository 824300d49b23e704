// Reads a PyTorch profiler trace into a compact form of 40 bytes per event. The file is streamed,
// and events and arguments that no analysis uses are not stored.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "sim/apps/interop/kineto/event_names.h"
#include "sim/apps/interop/kineto/json_scanner.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// A time or duration in microseconds, the unit of the traces.
using Micros = double;

/// The sentinel for a missing index.
inline constexpr std::uint32_t kNoIndex = 0xffffffffU;

/// The maximum number of events stored for one trace. It corresponds to about 10 GB of JSON.
inline constexpr std::size_t kMaxTraceEvents = 30'000'000;

enum class EventKind : std::uint8_t { kOperator, kAnnotation, kRuntimeCall, kKernel, kMemoryCopy };

struct TraceEvent {
  Micros begin = 0, end = 0;
  std::uint32_t name = 0;                ///< index into TraceEvents::names
  std::uint32_t arguments = kNoIndex;    ///< index into TraceEvents::arguments
  std::uint32_t correlation = kNoIndex;  ///< ID shared by a kernel and its launch call
  std::uint32_t external_id = kNoIndex;  ///< an operator's ID; newer traces copy it to kernels
  std::uint32_t track = 0;               ///< ID of the CPU thread or GPU stream
  EventKind kind{};

  Micros duration() const { return end - begin; }
};

struct EventName {
  std::string text;
  EventRole role{};
  KernelClass kernel_class{};
  /// True if this PyTorch operator can be translated into stepcast kernels (operator_kernels.h).
  bool is_cataloged = false;
};

/// The "args" of an operator or collective event, as the unparsed text from JsonScanner::value(). A
/// field is empty if the event lacks that argument.
struct EventArguments {
  std::string input_dims, input_types, input_strides, concrete_inputs;
  std::string collective, dtype, in_elements, out_elements, group, group_size, group_ranks, peer;

  auto operator<=>(const EventArguments&) const = default;
};

/// Metadata about the process that recorded a trace.
struct TracedProcess {
  std::string file;
  std::int64_t rank = -1, world_size = 0;  ///< -1 and 0 if the trace does not state them
  std::string device;                      ///< the GPU's name, if the trace states it
  std::map<std::string, std::vector<std::uint32_t>> groups;  ///< ranks by process group name
  Micros base_time = 0;  ///< the absolute time to which event times are relative
  std::vector<Note> warnings;
};

struct TraceEvents {
  TracedProcess process;
  std::vector<EventName> names;
  std::vector<EventArguments> arguments;  ///< the distinct argument sets, shared among events
  std::deque<TraceEvent> host, device;    ///< CPU events and GPU events, in file order
};

/// Reads a trace. If it covers several GPUs, only the GPU with the most kernels is kept. Throws
/// Error(kInput) if the text is not a trace, or if it exceeds kMaxTraceEvents or the memory limit
/// for names and arguments.
TraceEvents read_trace_events(TextSource source, const std::string& file);

/// Returns the non-negative integers in the text of a list, such as "[0, 8]".
std::vector<std::int64_t> integers_in(std::string_view text);

}  // namespace stepcast
