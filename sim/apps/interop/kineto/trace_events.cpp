#include "sim/apps/interop/kineto/trace_events.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <unordered_map>
#include <utility>

#include "sim/apps/interop/kineto/operator_kernels.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// The limit on the memory for distinct names and arguments.
constexpr std::size_t kMaxTextBytes = std::size_t{192} << 20;
constexpr std::size_t kLongestName = 1024;
constexpr Micros kLatestTime = 1e17;
/// Python function events shorter than this are dropped. They cannot explain a stall, and they make
/// up most of a trace recorded with with_stack=True.
constexpr Micros kShortestPythonFunction = 500;

/// The event categories ("cat") that are read; all others are ignored. PyTorch 1.8 to 1.12 use the
/// capitalized names.
constexpr std::pair<std::string_view, EventKind> kCategories[] = {
    {"cpu_op", EventKind::kOperator},
    {"cuda_runtime", EventKind::kRuntimeCall},
    {"kernel", EventKind::kKernel},
    {"python_function", EventKind::kAnnotation},
    {"user_annotation", EventKind::kAnnotation},
    {"cuda_driver", EventKind::kRuntimeCall},
    {"hip_runtime", EventKind::kRuntimeCall},
    {"gpu_memcpy", EventKind::kMemoryCopy},
    {"gpu_memset", EventKind::kMemoryCopy},
    {"Operator", EventKind::kOperator},
    {"Runtime", EventKind::kRuntimeCall},
    {"Kernel", EventKind::kKernel},
    {"Memcpy", EventKind::kMemoryCopy},
    {"Memset", EventKind::kMemoryCopy},
};

constexpr std::pair<std::string_view, std::string EventArguments::*> kArgumentKeys[] = {
    {"Input Dims", &EventArguments::input_dims},
    {"Input dims", &EventArguments::input_dims},
    {"Input type", &EventArguments::input_types},
    {"Input Strides", &EventArguments::input_strides},
    {"Concrete Inputs", &EventArguments::concrete_inputs},
    {"Collective name", &EventArguments::collective},
    {"dtype", &EventArguments::dtype},
    {"In msg nelems", &EventArguments::in_elements},
    {"Out msg nelems", &EventArguments::out_elements},
    {"Process Group Name", &EventArguments::group},
    {"Group size", &EventArguments::group_size},
    {"Process Group Ranks", &EventArguments::group_ranks},
    {"Src Rank", &EventArguments::peer},
    {"Dst Rank", &EventArguments::peer},
};

/// The JSON fields of the event being parsed, as text. The strings are reused for each event.
struct EventText {
  std::string phase, category, name, begin, duration, process, thread;
  std::string correlation, external_id, stream;
  EventArguments arguments;

  void clear() {
    for (std::string* text : {&phase, &category, &name, &begin, &duration, &process, &thread,
                              &correlation, &external_id, &stream})
      text->clear();
    for (const auto& [key, member] : kArgumentKeys) (arguments.*member).clear();
  }
};

std::uint32_t id_of(const std::string& text) {
  const auto id = number_of<std::uint64_t>(text);
  return id ? static_cast<std::uint32_t>(*id % kNoIndex) : kNoIndex;
}

/// Returns `name` truncated to kLongestName bytes, with every byte that is not printable ASCII
/// replaced by '?'.
std::string printable(std::string_view name) {
  std::string text(name.substr(0, kLongestName));
  std::ranges::replace_if(
      text, [](char c) { return c < ' ' || c > '~'; }, '?');
  return text;
}

class EventReader {
 public:
  EventReader(TextSource source, const std::string& file) : json_(std::move(source), file) {
    trace_.process.file = file;
  }

  TraceEvents read() && {
    if (json_.peek() == '[')
      read_events();
    else
      json_.members([&](std::string_view key) { read_member(key); });
    if (!has_events_)
      json_.fail(
          "has no list \"traceEvents\"; give a file of torch.profiler's export_chrome_trace()");
    drop_untimed_kernels();
    keep_busiest_device();
    trace_.arguments.resize(argument_ids_.size());
    while (!argument_ids_.empty()) {
      auto entry = argument_ids_.extract(argument_ids_.begin());
      trace_.arguments[entry.mapped()] = std::move(entry.key());
    }
    return std::move(trace_);
  }

 private:
  const std::string& text() {
    json_.value(text_);
    return text_;
  }

  /// Reads the members of the next value if it is an object, and skips it otherwise.
  template <typename Read>
  void members(const Read& read) {
    json_.peek() == '{' ? json_.members(read) : json_.skip();
  }

  void read_member(std::string_view key) {
    if (key == "traceEvents" && json_.peek() == '[')
      read_events();
    else if (key == "distributedInfo")
      members([&](std::string_view inner) { read_distributed(inner); });
    else if (key == "deviceProperties" && json_.peek() == '[')
      json_.elements([&] { read_device(); });
    else if (key == "baseTimeNanoseconds")
      trace_.process.base_time =
          static_cast<Micros>(number_of<std::int64_t>(text()).value_or(0)) / 1e3;
    else
      json_.skip();
  }

  void read_distributed(std::string_view key) {
    if (key == "rank")
      trace_.process.rank = number_of<std::int32_t>(text()).value_or(-1);
    else if (key == "world_size")
      trace_.process.world_size = number_of<std::int32_t>(text()).value_or(0);
    else if (key == "pg_config" && json_.peek() == '[')
      json_.elements([&] { read_group(); });
    else
      json_.skip();
  }

  void read_group() {
    std::string name, ranks;
    members([&](std::string_view key) {
      json_.value(key == "pg_name" ? name : key == "ranks" ? ranks : text_);
    });
    charge(4 * ranks.size() + name.size());
    // An on-demand trace abbreviates a list of more than 30 ranks, whose members are then unknown.
    if (ranks.find("...") != std::string::npos) ranks.clear();
    const std::vector<std::int64_t> numbers = integers_in(ranks);
    trace_.process.groups[printable(name)].assign(numbers.begin(), numbers.end());
  }

  void read_device() {
    std::string id, name;
    members([&](std::string_view key) {
      json_.value(key == "id" ? id : key == "name" ? name : text_);
    });
    charge(id.size() + name.size());
    device_names_[id] = printable(name);
    if (trace_.process.device.empty()) trace_.process.device = device_names_[id];
  }

  void read_events() {
    has_events_ = true;
    json_.elements([&] {
      event_.clear();
      members([&](std::string_view key) {
        if (key == "args")
          members([&](std::string_view inner) { read_into(argument_named(inner)); });
        else
          read_into(member_named(key));
      });
      if (event_.phase == "X") add_event();
    });
  }

  void read_into(std::string* text) { text != nullptr ? json_.value(*text) : json_.skip(); }

  std::string* member_named(std::string_view key) {
    if (key == "ph") return &event_.phase;
    if (key == "cat") return &event_.category;
    if (key == "name") return &event_.name;
    if (key == "ts") return &event_.begin;
    if (key == "dur") return &event_.duration;
    if (key == "pid") return &event_.process;
    return key == "tid" ? &event_.thread : nullptr;
  }

  std::string* argument_named(std::string_view key) {
    if (key == "External id" || key == "external id") return &event_.external_id;
    if (key == "correlation") return &event_.correlation;
    if (key == "stream") return &event_.stream;
    if (key == "microbatch" && event_.category == "kernel")
      json_.fail("is a trace of stepcast, not of torch.profiler; use stepcast compare for it");
    for (const auto& [name, member] : kArgumentKeys)
      if (key == name) return &(event_.arguments.*member);
    return nullptr;
  }

  Micros time_of(const char* key, const std::string& text) const {
    const std::optional<double> time = number_of<double>(text);
    if (time && std::abs(*time) <= kLatestTime) return *time;
    json_.fail("has an event \"" + printable(event_.name.substr(0, 60)) + "\" before " +
               json_.place() + " with " + key + " = \"" + printable(text.substr(0, 30)) +
               "\", which must be a number of microseconds; is it a trace of torch.profiler?");
  }

  void add_event() {
    const auto* const category = std::ranges::find(kCategories, std::string_view(event_.category),
                                                   [](const auto& row) { return row.first; });
    if (category == std::end(kCategories)) return;
    TraceEvent event{.begin = time_of("ts", event_.begin), .kind = category->second};
    event.end = event.begin + std::max(time_of("dur", event_.duration), 0.0);
    if (category->first == "python_function" && event.duration() < kShortestPythonFunction) return;
    const bool on_device = event.kind == EventKind::kKernel || event.kind == EventKind::kMemoryCopy;
    event.name = name_id();
    event.correlation = id_of(event_.correlation);
    event.external_id = id_of(event_.external_id);
    event.track = track_id(on_device);
    const EventName& name = trace_.names[event.name];
    if (name.is_cataloged || name.kernel_class == KernelClass::kCommunication ||
        name.role == EventRole::kCollective || name.role == EventRole::kCpuTransfer)
      event.arguments = arguments_id();
    (on_device ? trace_.device : trace_.host).push_back(event);
    if (trace_.device.size() + trace_.host.size() > kMaxTraceEvents)
      json_.fail("has more than the " + std::to_string(kMaxTraceEvents) +
                 " events that are allowed; profile fewer steps");
  }

  /// Counts a new table entry with `bytes` of text, plus a fixed overhead, toward the memory limit.
  /// Throws if kMaxTextBytes is exceeded.
  void charge(std::size_t bytes) {
    text_bytes_ += bytes + 160;
    if (text_bytes_ > kMaxTextBytes)
      json_.fail("has more than the " + std::to_string(kMaxTextBytes >> 20) +
                 " MiB of distinct names and shapes that are allowed; profile fewer steps");
  }

  std::uint32_t name_id() {
    const auto [entry, is_new] = name_ids_.try_emplace(event_.name, name_ids_.size());
    if (is_new) {
      charge(2 * event_.name.size());
      const std::string text = printable(event_.name);
      trace_.names.push_back(
          {text, role_of_event(text), class_of_kernel(text), is_cataloged_operator(text)});
    }
    return entry->second;
  }

  std::uint32_t arguments_id() {
    const auto [entry, is_new] = argument_ids_.try_emplace(event_.arguments, argument_ids_.size());
    if (is_new)
      for (const auto& [key, member] : kArgumentKeys)
        text_bytes_ += (event_.arguments.*member).size() + sizeof(std::string);
    if (is_new) charge(0);
    return entry->second;
  }

  std::uint32_t track_id(bool on_device) {
    text_.assign(on_device ? "gpu " : "cpu ").append(event_.process).push_back('\n');
    text_ += on_device && !event_.stream.empty() ? event_.stream : event_.thread;
    const auto [entry, is_new] = track_ids_.try_emplace(text_, track_ids_.size());
    if (is_new) {
      charge(2 * text_.size());
      process_of_track_.push_back(event_.process);
    }
    return entry->second;
  }

  /// Drops the kernels that CUPTI could not time, for which it reports a timestamp of zero.
  void drop_untimed_kernels() {
    const auto is_late = [](const TraceEvent& event) { return event.begin > 1e9; };
    if (!std::ranges::any_of(trace_.device, is_late)) return;
    const auto dropped = static_cast<std::int64_t>(
        std::erase_if(trace_.device, [](const TraceEvent& event) { return event.begin <= 0; }));
    if (dropped > 0)
      trace_.process.warnings.push_back(
          warning_note("untimed_kernels", counted(dropped, "kernel") + " without a time left out",
                       {{"count", std::to_string(dropped)}}));
  }

  void keep_busiest_device() {
    std::vector<std::size_t> of_track(process_of_track_.size());
    for (const TraceEvent& event : trace_.device)
      if (event.kind == EventKind::kKernel) ++of_track[event.track];
    std::map<std::string, std::size_t> kernels;
    for (std::size_t track = 0; track < of_track.size(); ++track)
      if (of_track[track] > 0) kernels[process_of_track_[track]] += of_track[track];
    if (kernels.empty()) return;
    const std::string busiest =
        std::ranges::max_element(kernels, {}, [](const auto& gpu) { return gpu.second; })->first;
    if (device_names_.contains(busiest)) trace_.process.device = device_names_[busiest];
    if (kernels.size() == 1) return;
    std::erase_if(trace_.device, [&](const TraceEvent& event) {
      return process_of_track_[event.track] != busiest;
    });
    trace_.process.warnings.push_back(
        warning_note("several_gpus_in_trace",
                     "it has kernels of " + counted(std::ssize(kernels), "GPU") + "; only GPU " +
                         printable(busiest) + " is analyzed",
                     {{"gpus", std::to_string(kernels.size())}}));
  }

  JsonScanner json_;
  TraceEvents trace_;
  EventText event_;
  std::string text_;
  bool has_events_ = false;
  std::size_t text_bytes_ = 0;
  std::unordered_map<std::string, std::uint32_t> name_ids_, track_ids_;
  std::map<EventArguments, std::uint32_t> argument_ids_;
  std::vector<std::string> process_of_track_;
  std::map<std::string, std::string> device_names_;  ///< by the "pid" of the GPU's kernels
};

}  // namespace

TraceEvents read_trace_events(TextSource source, const std::string& file) {
  return EventReader(std::move(source), file).read();
}

std::vector<std::int64_t> integers_in(std::string_view text) {
  std::vector<std::int64_t> numbers;
  for (const std::string& word : split_at(text, "[], \""))
    if (const auto number = number_of<std::int64_t>(word); number && *number >= 0)
      numbers.push_back(*number);
  return numbers;
}

}  // namespace stepcast
