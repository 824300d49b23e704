// Recovers step times from the successive updates ("drawings") of a tqdm progress bar:
//
//   Epoch 2:  33%|███▎      | 20/60 [00:10<00:18,  2.20it/s, loss=1.9]
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace stepcast {

struct BarDrawing {
  std::int64_t step = 0, total = 0;  ///< `total` is 0 if the bar has none
  double elapsed = 0;                ///< the time since the bar started, in whole seconds
  double seconds_per_step = 0;       ///< tqdm's moving average; 0 if it is not shown
  /// The value of the last digit of a rate below 1/s, in seconds per step; 0 for any other speed.
  /// tqdm inverts such a rate, but Lightning shows 8 s as "0.12it/s".
  double resolution = 0;
  std::string_view label = {}, unit = {};
  std::string_view postfix = {};  ///< the values after the speed, with their final delimiter
  std::string_view rest = {};     ///< other output that follows the bar on its line

  /// Returns whether the label or the unit shows other work than training, such as loading.
  bool is_of_other_work() const;
  bool counts_epochs() const;
};

/// Parses one update of a tqdm bar. The result refers to `line`.
std::optional<BarDrawing> parse_bar(std::string_view line);

/// Undoes tqdm's smoothing. The displayed speed is the ratio of two exponential moving averages, of
/// steps and of seconds, so one slow step would otherwise distort the next ten values.
class BarSmoothing {
 public:
  /// Returns the seconds per step since the previous drawing, which must have an earlier step.
  double step_seconds(const BarDrawing& drawing);

 private:
  BarDrawing last_;
  double smoothed_steps_ = 0;  ///< tqdm's moving average of the steps between updates
};

}  // namespace stepcast
