// A feature pyramid network [Lin et al. 2016, figure 3]. The backbone's feature maps, largest
// first, are projected to a common channel count, and each is summed with the upsampled smaller
// levels. RetinaNet [Lin et al. 2017, Focal Loss] appends further, smaller levels.
#include <cstdlib>

#include "sim/model/layers/images.h"
#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {
namespace {

/// Checks that each level has half the height and width of the previous one. A padded convolution
/// rounds an odd size up, and pooling without padding rounds it down.
void check_levels(const std::vector<Flow>& levels) {
  const auto text = [](const Flow& planes) {
    return std::to_string(planes.height) + " x " + std::to_string(planes.width);
  };
  for (std::size_t i = 0; i + 1 < levels.size(); ++i) {
    const Flow &large = levels[i], &small = levels[i + 1];
    if (std::abs(2 * small.height - large.height) > 1 ||
        std::abs(2 * small.width - large.width) > 1)
      throw Error(ErrorKind::kInput, "reads feature maps of " + text(large) + ", then " +
                                         text(small) +
                                         "; name the largest first in \"from\", each with twice "
                                         "the height and width of the next");
  }
}

}  // namespace

PartBuild read_pyramid(Fields& fields, Problems&) {
  const std::int64_t channels = fields.integer("channels", {.min = 1, .max = 1'000'000}, 256);
  const std::int64_t more = fields.integer("more_levels", {.min = 0, .max = 10}, 2);
  return [=](GraphBuilder& graph, const std::vector<Flow>& inputs) {
    if (inputs.empty())
      throw Error(ErrorKind::kInput,
                  "needs feature maps as input; name the parts that produce them in \"from\", the "
                  "largest first");
    check_levels(inputs);
    const auto convolution = [&](const std::string& name, std::size_t level, const Flow& input,
                                 std::int64_t window, std::int64_t stride = 1) {
      return add_convolution(graph, input,
                             {.name = name + std::to_string(level),
                              .channels = channels,
                              .height = window,
                              .width = window,
                              .stride = stride,
                              .bias = true});
    };
    std::vector<Flow> levels(inputs.size());
    Flow above;
    for (std::size_t level = inputs.size(); level-- > 0;) {
      Flow lateral = convolution("lateral", level, inputs[level], 1);
      const std::string number = std::to_string(level);
      if (level + 1 < inputs.size())
        lateral = add_sum(
            graph, "sum" + number, lateral,
            add_upsampling(graph, "upsampled" + number, above, lateral.height, lateral.width));
      above = lateral;
      levels[level] = convolution("level", level, lateral, 3);
    }
    for (std::int64_t i = 0; i < more; ++i) {
      const std::size_t level = levels.size();
      Flow last = levels.back();
      if (i > 0)
        last = add_function(graph, "relu" + std::to_string(level), last,
                            KernelArguments::Function::kRelu);
      levels.push_back(convolution("level", level, last, 3, 2));
    }
    return levels;
  };
}

}  // namespace stepcast
