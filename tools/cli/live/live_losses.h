// Writes the losses of a live run as CSV ("step,loss"): incrementally during the run, and in full
// at the end.
#pragma once

#include <cstddef>
#include <cstdint>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

namespace stepcast::cli {

/// Appends losses as they arrive, so that they survive if the run is killed. Write errors are
/// ignored here and reported at the end of the run.
class LossFile {
 public:
  explicit LossFile(std::string file) : file_(std::move(file)) {}

  /// Sets the number of the run's first step. Call it before update().
  void begin_at(std::int64_t step) { first_step_ = step; }
  /// Writes the new entries of `losses`, which holds all losses so far. A shorter list than before
  /// means that the run has restarted.
  void update(const std::vector<double>& losses);

 private:
  std::string file_;
  std::ofstream out_;
  std::int64_t first_step_ = 1;
  std::size_t written_ = 0;
};

/// Writes all losses atomically. The last line marks an incomplete run.
void write_losses(const std::vector<double>& losses, std::int64_t first_step, bool complete,
                  const std::string& file);

}  // namespace stepcast::cli
