#include "kernels/launch/merged_attention.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "kernels/launch/reference_access.h"

namespace stepcast {

void merge_attention(const Launch& launch) {
  const LiveOperand &part = launch.operands[0], &sum = launch.operands[1],
                    &part_log = launch.operands[2], &sum_log = launch.operands[3];
  const Layout& layout = part.layout;
  for (std::int64_t matrix = 0; matrix < layout.matrices(); ++matrix)
    for (std::int64_t row = 0; row < layout.rows; ++row) {
      const double a = get(sum_log, matrix, row), b = get(part_log, matrix, row);
      const double most = std::max(a, b);
      // If all keys of this query are masked in both partial results, its softmax is undefined.
      // Leave its output at zero.
      if (most == -std::numeric_limits<double>::infinity()) continue;
      const double all = most + std::log(std::exp(a - most) + std::exp(b - most));
      const double of_sum = std::exp(a - all), of_part = std::exp(b - all);
      for (std::int64_t column = 0; column < layout.columns; ++column)
        write(sum, element_at(sum.layout, matrix, row, column),
              of_sum * get(sum, matrix, row, column) + of_part * get(part, matrix, row, column));
      write(sum_log, element_at(sum_log.layout, 0, matrix, row), all);
    }
}

}  // namespace stepcast
