// The losses of a live run as a table, "step,loss": complete at the end, and as they come until
// then.
#pragma once

#include <cstddef>
#include <cstdint>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

namespace stepcast::cli {

/// Whoever kills a run finds the losses that it had. What can't be written is no matter here: the
/// end of the run says it.
class LossFile {
 public:
  explicit LossFile(std::string file) : file_(std::move(file)) {}

  /// Of the run's first step, before update().
  void begin_at(std::int64_t step) { first_step_ = step; }
  /// `losses` are all so far; fewer than before are those of a run that begins anew.
  void update(const std::vector<double>& losses);

 private:
  std::string file_;
  std::ofstream out_;
  std::int64_t first_step_ = 1;
  std::size_t written_ = 0;
};

/// Writes all of them at once or not at all; of an incomplete run the last line says that.
void write_losses(const std::vector<double>& losses, std::int64_t first_step, bool complete,
                  const std::string& file);

}  // namespace stepcast::cli
