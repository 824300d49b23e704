#include "sim/apps/choose/offers/quotes/quote_rows.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/text/file_extension.h"
#include "sim/base/text_encoding.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

constexpr std::string_view kInstanceSeparators = " (),`";

/// Parses a memory size such as "80", "80 GB HBM3" or "4x 48 GB", and returns it in GB (48 for the
/// last example). Returns 0 if `text` contains no size.
double gigabytes_in(const std::string& text) {
  const QuoteWords words = quote_words(text);
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string unit = i + 1 < words.size() ? words[i + 1] : "gb";
    const ParsedNumber number = parse_table_number(words[i], DecimalMark::kPoint);
    if (number.bad != BadNumber::kNone) continue;
    if (is_listed(unit, "tb tib")) return number.value * 1000;
    // No machine has 4 TB of GPU memory, so a larger number counts megabytes.
    if (is_listed(unit, "mb mib") || number.value > 4000) return number.value / 1024;
    if (is_listed(unit, "g gb gib")) return number.value;
  }
  return 0;
}

/// Returns the GPUs of the first instance type in `text` that the vocabulary has, or "".
std::string gpus_of_instance(const std::string& text) {
  for (const std::string& word : split_at(lower_case(text), kInstanceSeparators))
    for (const std::vector<std::string>& gpu : word_table("instance_gpu"))
      if (is_listed(word, gpu[0]))
        for (const std::vector<std::string>& size : word_table("instance_size"))
          if (is_listed(word, size[0])) return size[1] + "x " + gpu[1];
  return "";
}

/// Completes `name` with the form factor, the memory and the count in the other cells of `row`.
void complete_gpu_name(DescribedGpu& name, const QuoteRow& row, const GpuCatalog& catalog) {
  for (const QuoteCell& cell : row.of("gpu variant instance")) {
    const std::string gpus = gpus_of_instance(cell.text);
    if (gpus.empty() && cell.column->field == "gpu") continue;
    const DescribedGpu other =
        read_gpu_name(gpus.empty() ? without_other_price(cell.text) : gpus, catalog);
    if (!other.model.empty() && other.model != name.model) continue;
    if (name.form.empty()) name.form = other.form;
    if (!other.model.empty() && !other.form.empty() && other.form != name.form &&
        cluster_of(other) != cluster_of(name))
      throw row.error(cell, "contradicts the row's GPU; correct one of them");
    if (name.count == 0 && !other.model.empty()) name.count = other.count;
    // A description may also have the host's memory, so only a size of this model counts.
    for (const double size :
         other.model.empty() ? std::vector{gigabytes_in(cell.text)} : other.memory)
      if (name.memory.empty() &&
          variant_of(
              {.model = name.model, .form = "", .memory = {size}, .variants = name.variants}))
        name.memory = {size};
  }
  if (name.form.empty() && lower_case(row.text("network")).starts_with("pcie")) name.form = "pcie";
  if (const double size = gigabytes_in(row.text("gpu_memory")); size > 0)
    name.memory.push_back(size);
}

/// Throws if the unknown instance type in `cell` decides between variants of the GPU that differ
/// much. Whole boards of eight GPUs are taken to have the usual form factor.
void require_one_variant(const DescribedGpu& name, const QuoteRow& row, const QuoteCell& cell) {
  const DeviceNaming* const usual = variant_of(name);
  for (const DeviceNaming& variant : name.variants) {
    if (usual == nullptr) return;
    const bool is_small = name.memory.empty() && 2 * variant.gigabytes <= usual->gigabytes;
    const bool is_card = name.form.empty() && name.count > 0 && name.count < 8 &&
                         variant.gigabytes == usual->gigabytes &&
                         variant.form_factors != usual->form_factors;
    if (is_small || is_card)
      throw row.error(
          cell, fmt::format("may have the {} or the {}; add the {} to the row's GPU",
                            variant.device, usual->device, is_small ? "size" : "form factor"));
  }
}

QuotedCount count_in(const QuoteRow& row, const QuoteCell& cell) {
  if (const std::optional<QuotedCount> count = read_count(cell.text)) return *count;
  throw row.error(cell, R"(is not one size; write it as in "64", "8 nodes" or "up to 512")");
}

/// Returns the term that is a whole clause of `text`, as in "prepaid, 12-month minimum".
QuotedTerm term_in_remark(const std::string& text) {
  for (const std::string& clause : split_at(text, ",;()")) {
    const QuoteWords words = quote_words(clause);
    if (QuotedTerm term = read_term(words); term.is_readable && term.unused.empty() &&
                                            term.is_stated() && !has_word(words, "no billed paid"))
      return term;
  }
  return {};
}

/// Returns whether a remark may say that an offer cannot be had.
bool doubts_stock(const std::string& remark) {
  static const std::vector<std::string> lists = word_table("no_stock").front();
  return std::ranges::any_of(split_at(remark, ",;."), [&](const std::string& clause) {
    const QuoteWords words = quote_words(clause);
    return has_word(words, lists[0]) ||
           (has_word(words, lists[1]) && has_word(words, "no none not out"));
  });
}

}  // namespace

std::vector<QuoteCell> QuoteRow::of(std::string_view fields) const {
  std::vector<QuoteCell> found;
  std::ranges::copy_if(cells, std::back_inserter(found), [&](const QuoteCell& cell) {
    return is_listed(cell.column->field, fields);
  });
  return found;
}

std::string QuoteRow::text(std::string_view fields) const {
  const std::vector<QuoteCell> found = of(fields);
  return found.empty() ? "" : found.front().text;
}

Error QuoteRow::error(const QuoteCell& cell, const std::string& rule) const {
  const QuoteColumn& column = *cell.column;
  return {ErrorKind::kInput,
          {{.file = sheet->table.file,
            .line = line,
            .path = column.index ? sheet->table.header[*column.index] : column.field,
            .message = fmt::format("= \"{}\" {}", cell.text, rule)}}};
}

const Topology& GpuFinder::loaded(const std::string& topology) {
  if (!topologies_.contains(topology)) topologies_[topology] = load_topology(topology, library_);
  return topologies_.at(topology);
}

QuotedGpu GpuFinder::find(const std::string& text, const QuoteRow& row) {
  QuotedGpu gpu;
  const bool has_vendor = is_listed(lower_case(text.substr(0, text.find(' '))), "nvidia amd");
  gpu.topology = gpu.label = has_vendor ? text.substr(text.find(' ') + 1) : text;
  const auto file = std::filesystem::path(row.sheet->table.file).parent_path() / text;
  std::error_code failed;
  const bool is_file =
      has_extension(text, ".json") || (is_path(text) && std::filesystem::exists(file, failed));
  // An instance type describes no GPU: the "8g" of a2-ultragpu-8g is not its memory.
  std::string described = is_file ? "" : text;
  for (const std::string& word : split_at(described, kInstanceSeparators))
    if (!gpus_of_instance(word).empty() ||
        (word != text && (is_listed(word, "a*-*gpu-*g") || !topology_of_instance(word).empty())))
      described.erase(described.find(word), word.size());
  DescribedGpu name = read_gpu_name(described, catalog_);
  if (const std::string gpus = gpus_of_instance(text); name.model.empty() && !gpus.empty())
    name = read_gpu_name(gpus, catalog_);
  const std::string named =
      is_file ? "" : library_name(gpu.label, library_, &Library::topology_file);
  const bool is_cluster =
      is_file || std::filesystem::exists(library_.topology_file(text), failed) ||
      (name.has_unknown_words && std::filesystem::exists(library_.topology_file(named), failed));
  if (!is_cluster && !name.model.empty()) {
    // As in "L40S / L40", the buyer may get either GPU.
    name.is_other_product |= name.has_unknown_words &&
                             has_word(split_at(lower_case(text), " ,/"), word_list("other_models"));
    complete_gpu_name(name, row, catalog_);
    gpu.count = name.count;
    gpu.is_machine = name.is_machine;
    // The memory may be that of all GPUs in the row.
    if (const auto count = read_count(row.text("gpus_per_node gpu_count gpus"));
        count && name.count == 0)
      name.count = count->number;
    require_matching_cluster(name, library_);
    if (gpu.count > 0 || named != cluster_of(name)) gpu.topology = cluster_of(name);
    // A cloud's instance type is the most exact name, unless the row describes another GPU.
    std::string names = text;
    for (const QuoteCell& cell : row.of("variant instance")) names += " " + cell.text;
    for (const std::string& word : split_at(names, kInstanceSeparators))
      if (const std::string cloud = topology_of_instance(word); !cloud.empty()) {
        std::erase_if(name.variants, [&](const DeviceNaming& variant) {
          return variant.device != loaded(cloud).device.name;
        });
        if (variant_of(name) == nullptr) continue;
        gpu.topology = cloud;
        if (gpu.count == 0 && row.of("gpus_per_node gpu_count gpus nodes").empty())
          gpu.count = loaded(cloud).node.gpus;
      }
    for (const QuoteCell& cell : row.of("instance"))
      if (!cell.text.contains(' ') || read_gpu_name(cell.text, catalog_).has_unknown_words)
        require_one_variant(name, row, cell);
  } else if (const QuoteWords words = split_at(lower_case(text), " -_,()");
             !is_cluster && (has_word(words, word_list("accelerators")) ||
                             has_word(words, word_list("other_models")))) {
    gpu.topology.clear();
  }
  if (gpu.topology.empty()) return gpu;
  const Topology& topology = loaded(is_file ? file.lexically_normal().string() : gpu.topology);
  gpu.device = topology.device.name;
  gpu.node_gpus = topology.node.gpus;
  if (!is_file) gpu.list_price = topology.price_per_gpu_hour.value();
  gpu.is_machine |= is_cluster || !topology_of_instance(text).empty();
  gpu.has_unknown_words = !is_cluster && name.has_unknown_words;
  if (!is_cluster && !name.unread_count.empty())
    throw Error(ErrorKind::kInput,
                fmt::format(R"("{}" has two counts; state the size in a column "nodes")", text));
  return gpu;
}

HeadingUnits units_of_heading(const QuoteRow& row, const QuoteCell& cell) {
  const HeadingUnits units = read_heading_units(cell.column->index ? cell.column->text : "");
  if (units.gpus && units.nodes)
    throw row.error(cell, R"(is under a heading that names both GPUs and nodes; rename it, as in )"
                          R"("Max GPUs" or "Nodes available")");
  return units;
}

QuotedSize size_of_row(const QuoteRow& row, const QuotedGpu& gpu, bool is_per_instance,
                       bool is_committed) {
  const std::int64_t largest = is_per_instance
                                   ? kMaxInstanceGpus
                                   : std::clamp<std::int64_t>(gpu.node_gpus, 8, kMaxInstanceGpus);
  QuotedSize size;
  (gpu.count > largest ? size.fixed : size.instance) = gpu.count;
  const auto set = [&](std::int64_t& known, std::int64_t gpus, const QuoteCell& cell) {
    if (known > 0 && gpus > 0 && known != gpus && cell.column->index)
      throw row.error(cell, fmt::format("contradicts the row's {} GPUs; correct the sizes", known));
    if (known == 0) known = gpus;
  };
  // The size of an instance comes first, since it converts nodes to GPUs.
  for (const std::string_view field : {"gpu_count", "gpus_per_node", "gpus nodes m*_gpus"})
    for (const QuoteCell& cell : row.of(field)) {
      // A constant is for the rows without a size, which an instance type has.
      if (!cell.column->index && field == "gpus_per_node" &&
          !topology_of_instance(gpu.label).empty())
        continue;
      const QuotedCount count = count_in(row, cell);
      const std::string& name = cell.column->field;
      const bool is_bare = count.number > 0 && !has_word(quote_words(cell.text), "gpu* card*");
      const bool counts_nodes =
          count.counts_nodes ||
          (is_bare &&
           (name == "nodes" || (name.ends_with("_gpus") && units_of_heading(row, cell).nodes)));
      set(size.instance, count.gpus_per_node, cell);
      const std::int64_t node = size.instance > 0 ? size.instance : gpu.node_gpus;
      if (counts_nodes && size.instance == 0 && node > kMaxInstanceGpus)
        throw row.error(cell, "counts nodes of an unknown size; state gpus_per_node");
      const std::int64_t gpus = count.number * (counts_nodes ? node : 1);
      if (cell.column->field == "max_gpus" || count.bound == CountBound::kAtMost)
        set(size.most, gpus, cell);
      else if (cell.column->field == "min_gpus" || count.bound == CountBound::kAtLeast)
        set(size.least, gpus, cell);
      else if (field == "gpus_per_node" || (field == "gpu_count" && !counts_nodes &&
                                            (is_per_instance || !is_committed) && gpus <= largest))
        set(size.instance, gpus, cell);
      else
        set(size.fixed, gpus, cell);
    }
  if (size.instance + size.fixed + size.most == 0 && !gpu.is_machine)
    for (const QuoteCell& cell : row.of("gpu instance provider label"))
      for (const std::string& word : split_at(lower_case(cell.text), kInstanceSeparators))
        if (is_listed(word, word_list("sized")) && topology_of_instance(word).empty())
          throw row.error(
              cell, R"(has an unknown size; write its count before the GPU, as in "4x H100")");
  // Beside a smaller minimum order, the size of a cluster is a limit.
  if (size.least > 0 && size.least < size.fixed && size.most == 0) std::swap(size.fixed, size.most);
  return size;
}

QuotedTerm term_of_cell(const QuoteCell& cell) {
  const QuoteWords heading = quote_words(cell.column->index ? cell.column->text : "");
  if (const auto answer = read_yes_or_no(cell.text); answer && has_word(heading, kSpotWords))
    return *answer != has_word(heading, kQuoteNegations) ? QuotedTerm{.term = Term::kSpot}
                                                         : QuotedTerm{};
  const double unit =
      cell.column->field == "months" ? kHoursPerQuotedMonth : cell.column->unit.hours;
  QuotedTerm term = read_term(quote_words(without_other_price(cell.text)), unit);
  if (is_blank_cell(cell.text) || read_yes_or_no(cell.text) == false) term = {};
  term.is_readable &= cell.text.size() == 1 || !cell.text.starts_with('-');
  return term;
}

QuotedTerm term_of_row(const QuoteRow& row) {
  QuotedTerm all;
  for (const QuoteCell& cell : row.of("term months")) {
    const QuotedTerm term = term_of_cell(cell);
    if (!term.is_readable)
      throw row.error(cell, R"(is not one term; write it as in "on demand", "spot" or "6 months")");
    if (all.term && term.term && all.term != term.term &&
        std::min(all.term, term.term) < Term::kReserved && term.hours + all.hours > 0)
      throw row.error(cell, "contradicts the row's other term; correct one of them");
    all.term = std::max(all.term, term.term);
    all.hours = std::max(all.hours, term.hours);
  }
  for (const QuoteCell& cell : row.of("label gpu name provider variant"))
    if (const QuotedTerm named = term_in_name(quote_words(cell.text));
        !is_path(cell.text) || cell.text.find(' ') != std::string::npos)
      if (!all.is_stated() || (all.term == Term::kOnDemand && named.term > Term::kOnDemand))
        all = named;
  for (const QuoteCell& cell : row.of("remark comment"))
    if (const QuotedTerm named = term_in_remark(cell.text); !all.is_stated())
      all = named;
    else if (named.hours > 24 && all.hours == 0 && all.term < Term::kReserved)
      throw row.error(cell, "contradicts the row's hourly term; correct one of them");
  const auto title = row.sheet->captions.lower_bound(row.line);
  if (!all.is_stated() && title != row.sheet->captions.begin())
    all = term_in_remark(std::prev(title)->second);
  return all;
}

std::optional<QuoteCell> sold_out_cell(const QuoteRow& row) {
  for (const QuoteCell& cell : row.of("available max_gpus remark comment"))
    if (const std::string& field = cell.column->field;
        (read_availability(cell.text) == false &&
         (field == "available" || doubts_stock(cell.text))) ||
        (field == "max_gpus" && cell.text.starts_with('0') &&
         read_count(cell.text).value_or(QuotedCount{}).number == 0))
      return cell;
  return std::nullopt;
}

void require_clear_stock(const QuoteRow& row, bool is_day_first) {
  std::vector<QuoteCell> cells = row.of("available");
  std::erase_if(cells, [](const QuoteCell& cell) { return is_blank_cell(cell.text); });
  for (const QuoteCell& cell : cells)
    if (!read_quoted_date(cell.text, is_day_first) && !read_availability(cell.text))
      throw row.error(cell, R"(is unclear; write "yes", "no", a date or the bare number of )"
                            R"(instances in stock, or give a number of GPUs as "max_gpus")");
  for (const QuoteCell& cell : row.of("remark comment"))
    if (cells.empty() && doubts_stock(cell.text) && !read_availability(cell.text))
      throw row.error(cell, R"(may say that the offer is not available; add a column "available", )"
                            "or available:=yes to --columns");
}

std::string network_of_row(const QuoteRow& row) {
  std::string network;
  for (const QuoteCell& cell : row.of("network")) {
    const QuoteWords heading = quote_words(cell.column->index ? cell.column->text : "");
    const std::string kind = has_word(heading, "infiniband ib") ? " InfiniBand" : "";
    std::string text = cell.text + kind;
    if (const auto answer = is_blank_cell(cell.text) ? false : read_yes_or_no(cell.text))
      text = *answer ? cell.column->text : "no RDMA";
    else if (cell.text.find_first_not_of("0123456789.,") == std::string::npos)
      text = cell.text + " " + cell.column->text;  // The heading has the unit.
    if (!is_blank_cell(cell.text) || has_word(heading, "infiniband ib rdma"))
      network += (network.empty() ? "" : "; ") + text;
  }
  return network;
}

}  // namespace stepcast
