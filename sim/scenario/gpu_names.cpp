#include "sim/scenario/gpu_names.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <string_view>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/scenario/geforce_cards.h"

namespace stepcast {
namespace {

struct GpuVariant {
  std::string_view models;  ///< a list for is_listed()
  std::string_view forms;   ///< likewise; empty: the model has only one form factor
  int gigabytes;
  std::string_view cluster;
};
/// Every shipped GPU but the GeForce cards. The most common variant of a model is first.
constexpr GpuVariant kGpuVariants[] = {{"v100", "sxm", 32, "dgx1-v100-32g"},
                                       {"v100", "sxm", 16, "dgx1-v100-16g"},
                                       {"a100", "sxm", 80, "dgx-a100-80g"},
                                       {"a100", "sxm", 40, "a100-40g-8x200"},
                                       {"a100", "pcie", 80, "a100-pcie-8"},
                                       {"a800", "sxm", 80, "a800-80g"},
                                       {"h100", "sxm", 80, "dgx-h100"},
                                       {"h100", "pcie", 80, "h100-pcie-8"},
                                       {"h100", "nvl pcie", 94, "h100-nvl-8"},
                                       {"h100", "sxm", 94, "h100-94g"},
                                       {"h200", "sxm", 141, "dgx-h200"},
                                       {"h200", "nvl pcie", 141, "h200-nvl-8"},
                                       {"h800", "sxm", 80, "h800-80g"},
                                       {"h20", "sxm", 96, "h20-96g"},
                                       {"gh200", "", 96, "gh200-96g-4x200"},
                                       {"b200", "sxm", 180, "dgx-b200"},
                                       {"b300", "sxm", 288, "dgx-b300"},
                                       {"gb200", "", 186, "gb200-nvl72"},
                                       {"gb300", "", 288, "gb300-nvl72"},
                                       {"mi300x", "", 192, "mi300x-8x400"},
                                       {"mi325x", "", 256, "mi325x-8x400"},
                                       {"mi355x", "", 288, "mi355x-8x400"},
                                       {"gb10 spark", "", 128, "dgx-spark"},
                                       {"t4", "pcie", 16, "t4-4"},
                                       {"l4", "pcie", 24, "l4-8"},
                                       {"l40s", "pcie", 48, "l40s-8"},
                                       {"a10", "pcie", 24, "a10-8"},
                                       {"a10g", "pcie", 24, "a10g-4"},
                                       {"a40", "pcie", 48, "a40-8"},
                                       {"a6000", "pcie", 48, "a6000-8"},
                                       {"pro6000", "pcie", 96, "rtx-pro-6000-8"}};

constexpr std::string_view kBrandWords =
    "nvidia amd tesla geforce rtx gtx instinct radeon gpu gpus tensor matrix core hopper ampere "
    "blackwell grace superchip edition hbm hbm2 hbm2e hbm3 hbm3e gddr6 gddr6x gddr7 vram";
constexpr std::string_view kMachineWords = "hgx dgx node server";
constexpr std::string_view kOtherProductWords =
    "mig vgpu slice fraction fractional half shared ti super d laptop mobile maxq";
constexpr std::string_view kHostPartWords = "ram ssd nvme disk storage system host ddr* lpddr*";

bool is_digits(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

/// Returns the number that `text` is, or 0. With a leading zero, it is the rest of an unknown
/// model, as in "l40" + "48gb".
std::int64_t whole_number(std::string_view text) {
  return is_digits(text) && text[0] != '0' && text.size() < 7 ? *number_of<std::int64_t>(text) : 0;
}

bool is_gpu_model(std::string_view word) {
  if (is_digits(word.substr(0, 1)))
    return !word.ends_with("gb") && !geforce_card(std::string(word)).single.empty();
  return std::ranges::any_of(kGpuVariants,
                             [&](const GpuVariant& row) { return is_listed(word, row.models); });
}

/// Splits `text` into lower-case words, and joins those that belong together, as in "80 GB".
std::vector<std::string> gpu_name_words(const std::string& text) {
  std::string plain = lower_case(text);
  for (const std::string_view times : {"\xC3\x97", "*"})
    for (std::size_t at = 0; (at = plain.find(times)) != std::string::npos;)
      plain.replace(at, times.size(), at + times.size() == plain.size() ? "" : "x");
  std::ranges::replace_if(
      plain, [](unsigned char c) { return std::isalnum(c) == 0; }, ' ');
  std::vector<std::string> words;
  for (const std::string& word : split_at(plain, " ")) {
    const std::string last = words.empty() ? "" : words.back();
    const bool follows_number = is_digits(last) && !is_gpu_model(last);
    if ((follows_number && is_listed(word, "g gb gib x gpu gpus")) ||
        (last == "x" && is_digits(word)) ||
        (is_listed(last, "a b h l t v gb gh mi") && is_gpu_model(last + word)) ||
        (!last.empty() && is_listed(word, "ti super")) ||
        is_listed(last + "+" + word, "*pro+6000 pci+e max+q ada+lovelace"))
      words.back() += word;
    else
      words.push_back(word);
  }
  return words;
}

/// Adds the meaning of `piece` to `name`, or returns false if it has none.
bool read_piece(std::string_view piece, DescribedGpu& name) {
  const std::size_t digits = std::min(piece.find_first_not_of("0123456789"), piece.size());
  const std::int64_t number = whole_number(piece.substr(0, digits));
  const std::string_view unit = piece.substr(digits);
  const std::string_view stem = piece.substr(0, piece.find_last_not_of("0123456789") + 1);
  if (is_gpu_model(piece)) {
    name.is_other_product |= !name.model.empty() && !is_listed(piece, name.model + " gb10 spark");
    name.model = piece;
  } else if (is_listed(stem, "sxm pcie nvl oam") && piece.size() <= stem.size() + 1) {
    if (name.form != "nvl") name.form = stem == "oam" ? "sxm" : stem;
  } else if (number > 0 && is_listed(unit, "g gb gib")) {
    name.memory.push_back(static_cast<double>(number));
  } else if (number > 0 && is_listed(unit, "x gpu gpus") && name.count == 0) {
    name.count = number;
  } else if (stem == "x" && !name.model.empty() && name.count == 0) {
    name.count = whole_number(piece.substr(1));
    return name.count > 0;
  } else if (is_listed(piece, kMachineWords) || is_listed(piece, "nvl36 nvl72")) {
    name.is_machine = true;
  } else {
    return is_listed(piece, kBrandWords);
  }
  return true;
}

/// Reads a word that may consist of several pieces, such as "8xa100sxm80gb", longest piece first.
bool read_word(std::string_view word, DescribedGpu& name) {
  constexpr std::size_t kLongestWord = 40;
  if (word.empty()) return true;
  for (std::size_t size = word.size(); size > 0 && word.size() <= kLongestWord; --size) {
    const std::string_view piece = word.substr(0, size), rest = word.substr(size);
    // Only a model may end within a run of digits: "sxm141gb" is not "sxm1" and "41gb".
    if (is_digits(piece.substr(size - 1)) && is_digits(rest.substr(0, 1)) && !is_gpu_model(piece))
      continue;
    if (DescribedGpu longer = name; read_piece(piece, longer) && read_word(rest, longer)) {
      name = std::move(longer);
      return true;
    }
  }
  return false;
}

/// Returns whether `words[i]` describes another part of the server, as in "2x Xeon", "512GB RAM",
/// "8x400G" and "PCIe x16".
bool describes_host(const std::vector<std::string>& words, std::size_t i,
                    const DescribedGpu& name) {
  const std::string& word = words[i];
  const std::string next = i + 1 < words.size() ? words[i + 1] : "";
  if (!is_digits(word.substr(0, 1))) return word == "x16" && name.form == "pcie";
  if (is_listed(word, "*gb *gib") && is_listed(next, kHostPartWords)) return true;
  if (is_listed(word, "*00g *00gb")) return true;
  return word.ends_with('x') && !name.model.empty() && !next.empty() && !next.ends_with("gb");
}

/// Returns whether the stated sizes are those of one GPU, or also of `count` GPUs. Vendors state
/// the installed or the usable memory, which differ by up to a tenth.
bool has_memory(const DescribedGpu& name, int gigabytes, std::int64_t count) {
  return std::ranges::all_of(name.memory, [&](double stated) {
    return std::abs(stated / gigabytes - 1) < 0.1 ||
           std::abs(stated / gigabytes / static_cast<double>(count) - 1) < 0.1;
  });
}

std::string cluster_of_geforce(const DescribedGpu& name) {
  for (const double stated : name.memory) {
    const auto is_size = [&](double size) {
      return !geforce_card(name.model + std::to_string(std::lround(size)) + "gb").single.empty();
    };
    if (!is_size(stated) && (name.count == 0 || !is_size(stated / static_cast<double>(name.count))))
      return "";
  }
  const auto [single, server] = geforce_card(name.model);
  return server.empty() ? single : server;
}

}  // namespace

DescribedGpu read_gpu_name(const std::string& text) {
  DescribedGpu name;
  const std::vector<std::string> words = gpu_name_words(text);
  for (std::size_t i = 0; i < words.size(); ++i) {
    // Instance types such as "L40S-2-48G" have the count between the model and the memory.
    if (!name.model.empty() && name.count == 0 && is_listed(words[i], "1 2 4 8") &&
        i + 1 < words.size() && is_listed(words[i + 1], "*0g *4g *8g")) {
      name.count = whole_number(words[i]);
      continue;
    }
    if (!describes_host(words, i, name) && read_word(words[i], name)) continue;
    name.has_unknown_words = true;
    name.is_other_product |=
        is_listed(words[i], kOtherProductWords) || (words[i] == "ada" && name.model == "a6000");
  }
  // A fraction of a GPU, as in "1/2 A100".
  name.is_other_product |= text.starts_with("1/") || text.starts_with("0.");
  return name;
}

std::string cluster_of(const DescribedGpu& name) {
  if (name.model.empty() || name.is_other_product) return "";
  if (is_digits(name.model.substr(0, 1))) return cluster_of_geforce(name);
  const std::int64_t in_all = name.count > 0 ? name.count : name.is_machine ? 8 : 1;
  for (const std::int64_t count : {std::int64_t{1}, in_all})
    for (const GpuVariant& row : kGpuVariants)
      if (is_listed(name.model, row.models) && has_memory(name, row.gigabytes, count) &&
          (name.form.empty() || row.forms.empty() || is_listed(name.form, row.forms)))
        return std::string(row.cluster);
  return "";
}

bool is_card(const DescribedGpu& name) {
  return !name.model.empty() && std::ranges::none_of(kGpuVariants, [&](const GpuVariant& row) {
    return is_listed(name.model, row.models) && row.forms != "pcie";
  });
}

std::string machine_of(const DescribedGpu& name, std::int64_t gpus) {
  std::string cluster = cluster_of(name);
  if (cluster.empty() || !is_card(name)) return cluster;
  if (is_digits(name.model.substr(0, 1))) return machine_of_cards(geforce_card(name.model), gpus);
  // The name of a card's server ends in its number of GPUs.
  const std::size_t size = cluster.rfind('-') + 1;
  if (gpus > 1 && gpus <= whole_number(cluster.substr(size))) return cluster;
  return cluster.substr(0, size) + (gpus > 1 ? "8" : "1");
}

std::string variants_of(const DescribedGpu& name) {
  std::string list;
  for (const GpuVariant& row : kGpuVariants)
    if (is_listed(name.model, row.models))
      list += std::string(list.empty() ? "" : ", ") +
              (row.forms.empty()     ? ""
               : row.forms == "sxm"  ? "SXM "
               : row.forms == "pcie" ? "PCIe "
                                     : "NVL ") +
              std::to_string(row.gigabytes) + " GB";
  return list;
}

}  // namespace stepcast
