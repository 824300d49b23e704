// Spreads independent pieces of work over processes. Processes and not threads, because the engine
// (SimGrid) allows one simulation per process; and because a piece that crashes then takes one
// worker with it and not the table.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <type_traits>
#include <vector>

#include "sim/base/error.h"

namespace stepcast {

/// What became of one piece of work.
struct WorkResult {
  std::string bytes;  ///< what the function returned
  std::string
      failure;  ///< empty: it returned; else why not ("killed by signal 11 (Segmentation fault)")

  bool ok() const { return failure.empty(); }
  /// Returns the value whose to_bytes() begin the result. The work must have succeeded.
  template <typename Value>
  requires std::is_trivially_copyable_v<Value> Value as()
  const {
    STEPCAST_CHECK(bytes.size() >= sizeof(Value), "a worker's answer is too short");
    Value value{};
    bytes.copy(reinterpret_cast<char*>(&value), sizeof value);
    return value;
  }
};

/// Returns a worker's result in the form that WorkResult::as() reads.
template <typename Value>
requires std::is_trivially_copyable_v<Value> std::string to_bytes(const Value& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

struct WorkerPoolOptions {
  int workers = 0;  ///< processes; 0: one for each core that this process may use
  /// Called in the parent after each finished piece.
  std::function<void(std::size_t done, std::size_t total)> progress;
  /// The same with its result, before `progress`: to keep it at once. What it throws ends the rest.
  std::function<void(std::size_t piece, const WorkResult& result)> finished = {};
};

/// Calls work(i) for i = 0 .. count - 1, each once, in forked copies of this process: they see
/// everything that was prepared before the call, and give back nothing but the bytes. Pieces are
/// handed out as workers become free; results come in the order of i and do not depend on how many
/// workers there are. An exception inside work(i) is a failure with its what(); a crash is a
/// failure with its signal, and a fresh worker goes on with the rest. Workers end with their
/// parent. They inherit none of its other threads, so `work` must not need a lock that one of them
/// may hold. Throws Error(kIo) when no process can be made.
std::vector<WorkResult> map_in_workers(std::size_t count,
                                       const std::function<std::string(std::size_t)>& work,
                                       const WorkerPoolOptions& options = {});

}  // namespace stepcast
