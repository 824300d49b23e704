#include "sim/apps/choose/offers/quotes/quote_rows.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/text/file_extension.h"
#include "sim/base/text_encoding.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

/// Words that identify a real accelerator. An unknown GPU name that contains one is treated as an
/// unsupported model, and its row is skipped instead of being reported as a typo.
constexpr std::string_view kAcceleratorWords =
    "nvidia amd intel tesla geforce quadro radeon instinct rtx* gtx* ada gaudi* tpu* trainium* "
    "mi2* mi3* l40 l20 a2 a16 a30 a2000 a4000 a4500 a5000 p4 p40 p100 v100s k80 b100 cpu";

/// Parses a memory size such as "80", "80 GB HBM3" or "4x 48 GB", and returns it in GB (48 for the
/// last example). Returns 0 if `text` contains no size.
double gigabytes_in(const std::string& text) {
  const QuoteWords words = quote_words(text);
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string unit = i + 1 < words.size() ? words[i + 1] : "gb";
    const ParsedNumber number = parse_table_number(words[i], DecimalMark::kPoint);
    if (number.bad != BadNumber::kNone) continue;
    if (is_listed(unit, "g gb gib")) return number.value;
    if (is_listed(unit, "tb tib")) return number.value * 1000;
    if (is_listed(unit, "mb mib")) return number.value / 1024;
  }
  return 0;
}

/// Completes `name` with the GPU's form factor and memory size from the row's other columns.
/// Returns the text of the form-factor and memory cells that were used, for error messages.
std::string complete_gpu_name(DescribedGpu& name, const QuoteRow& row) {
  std::string stated;
  for (const QuoteCell& cell : row.cells(ColumnRole::kFormFactor))
    if (const std::string form = read_gpu_name(cell.text, row.known_gpus()).form;
        name.form.empty() && !form.empty()) {
      name.form = form;
      stated += ", " + cell.text;
    }
  for (const QuoteCell& cell : row.cells(ColumnRole::kProduct))
    if (const DescribedGpu other = read_gpu_name(cell.text, row.known_gpus());
        other.model == name.model) {
      if (name.form.empty()) name.form = other.form;
      if (name.memory.empty() && !other.has_unknown_words) name.memory = other.memory;
    }
  for (const ColumnRole role : {ColumnRole::kGpuMemory, ColumnRole::kSomeMemory})
    for (const QuoteCell& cell : row.cells(role)) {
      const double size = gigabytes_in(cell.text);
      const bool is_of_gpu =
          role == ColumnRole::kGpuMemory ||
          !cluster_of(
               {.model = name.model, .form = "", .memory = {size}, .variants = name.variants})
               .empty();
      if (size == 0 || !is_of_gpu) continue;
      name.memory.push_back(size);
      stated += ", " + cell.text;
    }
  return stated;
}

/// Returns the first positive number in the row's instance-size or count columns, or 0. The caller
/// treats it as a GPU count, because a price list may give the total memory of that many GPUs.
std::int64_t gpus_beside(const QuoteRow& row) {
  for (const ColumnRole role : {ColumnRole::kInstanceSize, ColumnRole::kCount})
    for (const QuoteCell& cell : row.cells(role))
      if (const auto count = read_count(cell.text); count && count->number > 0)
        return count->number;
  return 0;
}

/// Finds the built-in cluster for the GPU `name`, and makes `gpu.topology` refer to it. If there is
/// none, stores the reason in `gpu.missing`.
void find_cluster(DescribedGpu name, const QuoteRow& row, const Library& library, QuotedGpu& gpu) {
  gpu.count = name.count;
  gpu.is_machine = name.is_machine;
  const std::string stated = complete_gpu_name(name, row);
  if (name.count == 0) name.count = gpus_beside(row);
  require_matching_cluster(name, library);
  const std::string cluster = cluster_of(name), variants = variants_of(name);
  if (cluster.empty())
    gpu.missing = "\"" + gpu.cell.text + stated + "\" is not a shipped GPU" +
                  (variants.empty() ? "" : " (this model is shipped as " + variants + ")");
  else if (gpu.count > 0 || library_name(gpu.label, library, &Library::topology_file) != cluster)
    gpu.topology = cluster;
}

/// Returns whether `number` must count DGX systems, because so many GPUs would not fill whole ones.
bool counts_dgx_systems(const QuotedGpu& gpu, std::int64_t number) {
  return gpu.is_machine && gpu.reading.empty() && gpu.node_gpus == 8 && number % 8 != 0 &&
         has_word(quote_words(gpu.cell.text), "dgx");
}

QuotedCount count_in(const QuoteRow& row, const QuoteCell& cell) {
  const std::optional<QuotedCount> count = read_count(cell.text);
  if (!count)
    throw row.error(cell,
                    "is not one size; write it as in \"64\", \"8 nodes\" or \"up to 512\", with a "
                    "row for each size");
  return *count;
}

/// Combines `count` with an earlier size of its row. The two must be a minimum and a limit, or a
/// number of nodes and their GPUs, either per node or in total.
void add_second_size(const QuoteRow& row, const QuotedGpu& gpu, const QuoteCell& cell,
                     QuotedCount count, QuotedSize& size) {
  const bool is_range = count.bound != size.count.bound && count.bound != CountBound::kExact &&
                        size.count.bound != CountBound::kExact;
  if (!is_range && count.counts_gpus == size.count.counts_gpus)
    throw row.error(cell, "is a second size beside " + size.cell.column->name +
                              "; keep one, and name it gpus (all are paid) or max_gpus (a limit)");
  const bool says_total = has_word((count.counts_gpus ? cell : size.cell).column->words, "total");
  if (is_range ? count.bound == CountBound::kAtMost : !count.counts_gpus) {
    std::swap(size.count, count);
    size.cell = cell;
  }
  if (is_range) {
    size.least = count;
    return;
  }
  size.count.counts_nodes = true;
  const std::int64_t gpus = count.number, nodes = size.count.number;
  // A minimum and another size count different GPUs, so their ratio is not the size of a node.
  const bool has_one_minimum =
      (count.bound == CountBound::kAtLeast) != (size.count.bound == CountBound::kAtLeast);
  if (size.instance_gpus == 0 && has_one_minimum &&
      (count.bound == CountBound::kAtLeast || gpus > gpu.node_gpus))
    size.instance_gpus = gpu.node_gpus;
  // The nodes of a rack are usually its trays of four GPUs.
  const bool is_total =
      says_total || gpus > gpu.node_gpus || (gpu.node_gpus > kMaxInstanceGpus && gpus == 4 * nodes);
  if (size.instance_gpus == 0) size.instance_gpus = is_total ? gpus / nodes : gpus;
  if ((gpus != size.instance_gpus && gpus != size.instance_gpus * nodes) ||
      size.instance_gpus > std::max(gpu.node_gpus, kMaxInstanceGpus))
    throw row.error(cell, "does not agree with the row's nodes and GPUs; correct the sizes");
}

/// Returns whether `words` say "spot" or the like, without a negation before it.
bool names_spot(const QuoteWords& words) {
  for (std::size_t i = 0; i < words.size(); ++i)
    if (is_listed(words[i], kSpotWords) && (i == 0 || !is_listed(words[i - 1], kQuoteNegations)))
      return true;
  return false;
}

/// Parses the rental term in `cell`. The column heading may supply the time unit, as in "Term
/// (months)", or the term itself, as in a yes/no column named "Spot".
QuotedTerm term_in(const QuoteRow& row, const QuoteCell& cell) {
  const QuoteColumn& column = *cell.column;
  if (const bool is_yes = is_listed(lower_case(cell.text), "yes y true 1");
      has_word(column.words, kSpotWords) &&
      (is_yes || is_listed(lower_case(cell.text), "no n false 0")))
    return is_yes == names_spot(column.words) ? QuotedTerm{.term = Term::kSpot} : QuotedTerm{};
  if (is_blank_cell(cell.text) || is_listed(lower_case(cell.text), "false n")) return {};
  double unit = is_listed(column.name, "commitment contract") ? kHoursPerQuotedMonth : 0;
  QuoteWords units = words_except(column.words, "min");
  std::erase_if(units, [](const std::string& word) { return hours_in_unit(word) < 1; });
  // Neither "hours per month" nor "GPU hours" is the length of a term.
  if (!units.empty())
    unit = units.size() > 1 || (has_word(column.words, "gpu node") && hours_in_unit(units[0]) == 1)
               ? 0
               : hours_in_unit(units[0]);
  QuotedTerm term = read_term(quote_words(cell.text), unit);
  // Unknown words such as "dedicated" next to a recognized term get a warning. Reject qualifiers
  // that change its meaning, as in "12 months or less".
  // A "not" in a clause after the length, as in "1 year, not refundable", is about something else.
  const QuoteWords words = quote_words(cell.text),
                   lead = quote_words(cell.text.substr(0, cell.text.find_first_of(",;(")));
  const bool is_qualified =
      has_word(words, "or up max maximum under less except after negotiable") ||
      has_word(read_term(lead, unit).hours > 0 ? lead : words, "not");
  if (!term.is_readable || cell.text.starts_with('-') ||
      (!term.unused.empty() && (is_qualified || (!term.term && term.hours == 0))))
    throw row.error(cell,
                    "is not one term; write it as in \"on demand\", \"spot\", \"6 months\" or "
                    "\"1 year\"");
  return term;
}

/// Returns the cells of free text that are copied to the offer, such as the vendor's name.
std::vector<QuoteCell> label_cells(const QuoteRow& row) {
  std::vector<QuoteCell> cells = row.cells(ColumnRole::kField);
  std::erase_if(cells, [](const QuoteCell& cell) {
    return !is_listed(cell.column->field, "name provider region comment");
  });
  return cells;
}

bool mentions_money(const QuoteWords& words) {
  return has_word(words, "$ usd %") || !foreign_currency(words).empty() ||
         !money_scale(words).empty();
}

/// Returns whether the label `words` mentions a term or a length other than that of `row`.
bool names_other_term(const QuoteWords& words, const QuoteRow& row) {
  if (!row.field("min_hours").empty() || !row.field("capital").empty()) return false;
  const QuotedTerm named = read_term(words), used = term_of_row(row).quoted;
  const double hours = std::max(used.hours, used.billing_hours);
  // Single letters are no units here, because of names such as "us-east-1d".
  for (std::size_t i = 1; i < words.size(); ++i)
    if (const double length = read_term({words[i - 1], words[i]}).hours;
        length >= 24 && length != hours && !is_listed(words[i], "h d w m"))
      return true;
  return read_term(words_except(words, "d w m y")).billing_hours > std::max(hours, 1.0) ||
         (named.term &&
          named.term != used.term.value_or(hours > 1 ? Term::kReserved : Term::kOnDemand));
}

}  // namespace

std::vector<QuoteCell> QuoteRow::cells(ColumnRole role) const {
  std::vector<QuoteCell> found;
  for (std::size_t i = 0; i < sheet_->columns.size(); ++i)
    if (sheet_->columns[i].role == role && !record_->fields[i].empty())
      found.push_back({&sheet_->columns[i], record_->fields[i]});
  return found;
}

std::string QuoteRow::field(const std::string& name) const {
  for (std::size_t i = 0; i < sheet_->columns.size(); ++i)
    if (sheet_->columns[i].field == name) return record_->fields[i];
  return "";
}

Error QuoteRow::error(const QuoteCell& cell, const std::string& rule) const {
  return {ErrorKind::kInput,
          {{.file = sheet_->table.file,
            .line = record_->line,
            .path = cell.column->name,
            .message = "= \"" + cell.text + "\" " + rule}}};
}

std::optional<Topology> topology_if_known(const std::string& name, const Library& library) {
  try {
    return load_topology(name, library);
  } catch (const Error&) {
    return std::nullopt;  // require_topology_of() reports the error later.
  }
}

QuotedGpu gpu_of_row(const QuoteRow& row, const Library& library) {
  const std::vector<QuoteCell> cells = row.cells(ColumnRole::kGpu);
  if (cells.empty()) return {};
  QuotedGpu gpu{.cell = cells.front()};
  const std::string& text = gpu.cell.text;
  const bool has_vendor = is_listed(lower_case(text.substr(0, text.find(' '))), "nvidia amd");
  gpu.topology = gpu.label = has_vendor ? text.substr(text.find(' ') + 1) : text;
  if (has_extension(text, ".json") || (is_path(text) && text.find(' ') == std::string::npos)) {
    const std::filesystem::path file = std::filesystem::path(row.file()).parent_path() / text;
    if (const auto topology = topology_if_known(file.lexically_normal().string(), library))
      gpu.node_gpus = topology->node.gpus;
    return gpu;
  }
  const DescribedGpu name = read_gpu_name(text, row.known_gpus());
  std::error_code failed;
  const bool is_cluster = std::filesystem::exists(library.topology_file(text), failed) ||
                          (name.has_unknown_words && topology_if_known(gpu.label, library));
  if (!is_cluster && !name.model.empty())
    find_cluster(name, row, library, gpu);
  else if (!is_cluster && has_word(split_at(lower_case(text), " -_,()"), kAcceleratorWords))
    gpu.missing = "\"" + text + "\" is not a shipped GPU";
  if (!gpu.missing.empty()) {
    gpu.missing += "; to compare it, name a topology file in its place";
  } else if (const auto topology = topology_if_known(gpu.topology, library)) {
    gpu.node_gpus = topology->node.gpus;
    gpu.list_price = topology->price_per_gpu_hour.value();
    gpu.is_machine |= !topology_of_instance(text).empty();
    if (!is_cluster && name.has_unknown_words) gpu.reading = topology->device.name;
    if (!is_cluster && !name.unread_count.empty())
      gpu.reading += ", without the count \"" + name.unread_count +
                     "\"; state the size in the columns \"Nodes\" and \"GPUs per node\"";
    if (gpu.count > 0 && gpu.count != gpu.node_gpus && name.is_machine &&
        has_word(quote_words(text), "dgx nvl"))
      gpu.reading = counted(gpu.count, "GPU") + "; to count machines, add a column \"Nodes\"";
  }
  return gpu;
}

QuotedSize size_of_row(const QuoteRow& row, const QuotedGpu& gpu) {
  const bool names_cluster =
      gpu.count > kMaxInstanceGpus || (gpu.count > 8 && gpu.count > gpu.node_gpus);
  QuotedSize size{.instance_gpus = names_cluster ? 0 : gpu.count};
  for (const QuoteCell& cell : row.cells(ColumnRole::kInstanceSize)) {
    const QuotedCount count = count_in(row, cell);
    if (count.counts_nodes)
      throw row.error(cell, "is not the number of GPUs in one node; write it as in \"8\"");
    const std::int64_t gpus = count.number;
    if (size.instance_gpus > 0 && gpus > 0 && gpus != size.instance_gpus)
      throw row.error(cell, "contradicts \"" + gpu.cell.text + "\"; correct one of them");
    if (gpus > 0) size.instance_gpus = gpus;
  }
  for (const QuoteCell& cell : row.cells(ColumnRole::kCount)) {
    QuotedCount count = count_in(row, cell);
    if (count.number == 0) continue;
    const QuoteWords& heading = cell.column->words;
    count.counts_nodes |= !count.counts_gpus && !has_word(heading, "gpu gpus") &&
                          has_word(heading, "node* server* instance* machine*");
    count.counts_gpus =
        !count.counts_nodes && (count.counts_gpus || has_word(heading, "gpu* accelerator* card*"));
    count.counts_nodes |= !count.counts_gpus && counts_dgx_systems(gpu, count.number);
    if (has_word(heading, "min minimum")) count.bound = CountBound::kAtLeast;
    if (has_word(heading, "max maximum available")) count.bound = CountBound::kAtMost;
    if (count.gpus_per_node > 0) size.instance_gpus = count.gpus_per_node;
    if (size.count.number == 0) {
      size.count = count;
      size.cell = cell;
      continue;
    }
    add_second_size(row, gpu, cell, count, size);
  }
  if (!names_cluster) return size;
  // A quantity of 1 is the cluster that the GPU's cell names.
  const bool is_one_cluster =
      size.count.number == 1 && !size.count.counts_gpus && !size.count.counts_nodes;
  if (size.count.number == 0 || is_one_cluster) {
    size.count = {.number = gpu.count, .counts_gpus = true};
    size.cell = gpu.cell;
  }
  const std::int64_t node = size.instance_gpus > 0 ? size.instance_gpus : gpu.node_gpus;
  const std::int64_t gpus = size.count.number * (size.count.counts_nodes ? node : 1);
  if (gpus == gpu.count) return size;
  if (gpus > gpu.count || size.count.bound != CountBound::kAtLeast ||
      !(size.count.counts_gpus || size.count.counts_nodes))
    throw row.error(size.cell, "contradicts \"" + gpu.cell.text + "\"; state the size only once");
  // Beside a smaller minimum order, the cluster's size is a limit.
  add_second_size(row, gpu, gpu.cell,
                  {.number = gpu.count, .bound = CountBound::kAtMost, .counts_gpus = true}, size);
  return size;
}

RowTerm term_of_row(const QuoteRow& row) {
  RowTerm all;
  for (const QuoteCell& cell : row.cells(ColumnRole::kTerm)) {
    const QuotedTerm term = term_in(row, cell);
    QuotedTerm& known = all.quoted;
    const bool are_reservations = known.term >= Term::kReserved && term.term >= Term::kReserved;
    if ((known.hours > 0 && term.hours > 0 && known.hours != term.hours) ||
        (known.hours > 0 && term.bills_beyond(known.hours)) ||
        (term.hours > 0 && known.bills_beyond(term.hours)) ||
        (known.term && term.term && known.term != term.term && !are_reservations))
      throw row.error(cell, "contradicts \"" + all.cell.text + "\"; correct one of them");
    if (all.cell.column == nullptr || term.hours > 0 || (term.term && known.hours == 0))
      all.cell = cell;
    known.term = std::max(known.term, term.term);
    known.hours = std::max(known.hours, term.hours);
    known.billing_hours = std::max(known.billing_hours, term.billing_hours);
  }
  if (all.quoted.hours > 0 || all.quoted.term.value_or(Term::kReserved) != Term::kReserved)
    return all;
  for (const ColumnRole role : {ColumnRole::kRemark, ColumnRole::kProduct, ColumnRole::kGpu})
    for (const QuoteCell& cell : row.cells(role)) {
      if (const double hours = commitment_hours(cell.text); hours > 0)
        return {{.hours = hours}, cell};
      if (role != ColumnRole::kRemark && names_spot(quote_words(cell.text)))
        return {{.term = Term::kSpot}, cell};
    }
  if (row.field("min_hours").empty() && row.field("capital").empty())
    for (const QuoteCell& cell : label_cells(row))
      if (const double hours = commitment_hours(cell.text); hours > 0)
        return {{.hours = hours}, cell};
  return all;
}

std::string network_of_row(const QuoteRow& row) {
  std::string network;
  for (const QuoteCell& cell : row.cells(ColumnRole::kNetwork)) {
    const QuoteWords& heading = cell.column->words;
    std::string kind = has_word(heading, "rdma") ? "RDMA" : "";
    if (has_word(heading, "infiniband ib")) kind = "InfiniBand";
    if (kind.empty() && is_blank_cell(cell.text)) continue;
    if (!network.empty()) network += "; ";
    const bool is_no =
        is_blank_cell(cell.text) || is_listed(lower_case(cell.text), "no n none false 0 ✗ ❌");
    if (!kind.empty() && (is_no || is_listed(lower_case(cell.text), "yes y true ✓ ✅"))) {
      network += (is_no ? "no " : "") + kind;
      continue;
    }
    // If the cell is a plain number, take its unit from the heading, as in "InfiniBand (Gbps)".
    std::string text = cell.text;
    if (text.find_first_not_of("0123456789.,") == std::string::npos) {
      if (has_word(heading, "gbps gbit gb"))
        text += has_word(heading, "bytes") ? " GB/s" : " Gb/s";
      else if (has_word(heading, "tbps"))
        text += " Tb/s";
    }
    network += text + (kind == "InfiniBand" ? " " + kind : "");
    // A heading has lost its slashes, so "Gbps/node" is recognized by the order of its words.
    for (std::size_t i = 1; i < heading.size(); ++i)
      if (is_listed(heading[i], "node server instance gpu") &&
          is_listed(heading[i - 1], "per *bps s network bandwidth infiniband ib"))
        network += " per " + heading[i];
  }
  return network;
}

std::vector<QuoteCell> unused_text_of_row(const QuoteRow& row) {
  std::vector<QuoteCell> unused;
  const auto add = [&](ColumnRole role, const auto& unused_words) {
    for (const QuoteCell& cell : row.cells(role))
      if (const QuoteWords words = unused_words(cell); !words.empty())
        unused.push_back({cell.column, cited_words(words)});
  };
  const auto whole_if = [](bool is_unused, const QuoteCell& cell) {
    return is_unused ? split_at(cell.text, " \t\n") : QuoteWords{};
  };
  const RowTerm of_row = term_of_row(row);
  const bool has_term = of_row.quoted.term || of_row.quoted.hours + of_row.quoted.billing_hours > 0;
  add(ColumnRole::kTerm, [&](const QuoteCell& cell) {
    // "Prepaid", "?" and a ditto mark neither state a term nor deny one.
    const bool denies = is_blank_cell(cell.text)
                            ? cell.text.find_first_of("?\"'") == std::string::npos
                            : has_word(quote_words(cell.text), "no* n false without flexible 0* 1");
    return has_term || denies || has_word(cell.column->words, kSpotWords)
               ? term_in(row, cell).unused
               : whole_if(true, cell);
  });
  for (const ColumnRole role : {ColumnRole::kCount, ColumnRole::kInstanceSize})
    add(role, [&](const QuoteCell& cell) {
      // A size of 0 may mean "unlimited" or "sold out".
      const QuotedCount count = count_in(row, cell);
      return count.number == 0 && cell.text.starts_with('0') ? whole_if(true, cell) : count.unused;
    });
  add(ColumnRole::kNetwork,
      [&](const QuoteCell& cell) { return whole_if(network_of_row(row).empty(), cell); });
  for (const ColumnRole role : {ColumnRole::kGpuMemory, ColumnRole::kSomeMemory})
    add(role, [&](const QuoteCell& cell) {
      return whole_if(!is_blank_cell(cell.text) && gigabytes_in(cell.text) == 0, cell);
    });
  add(ColumnRole::kFormFactor, [&](const QuoteCell& cell) {
    const bool is_unread = read_gpu_name(cell.text, row.known_gpus()).form.empty() ||
                           has_word(quote_words(cell.text), kQuoteNegations);
    return whole_if(!is_blank_cell(cell.text) && is_unread, cell);
  });
  // In a name or a region, "KR", "RS" and "SAR" are places and not currencies.
  for (const QuoteCell& cell : label_cells(row))
    if (const QuoteWords words = quote_words(cell.text);
        names_other_term(words, row) ||
        !foreign_currency(words_except(words, "kr rs sar")).empty() ||
        (cell.column->field == "comment" && mentions_money(words)))
      unused.push_back({cell.column, cited_words(whole_if(true, cell))});
  // Free text is cited if it is about money or terms, denies something, or has a memory size that
  // was not trusted.
  for (const ColumnRole role : {ColumnRole::kRemark, ColumnRole::kProduct})
    add(role, [&](const QuoteCell& cell) {
      const QuoteWords words = quote_words(cell.text);
      const QuotedTerm term = read_term(words);
      const DescribedGpu name = read_gpu_name(cell.text, row.known_gpus());
      return whole_if(cell.column != of_row.cell.column &&
                          (term.term || term.hours > 0 ||
                           (role == ColumnRole::kRemark &&
                            (term.billing_hours > 1 || has_word(words, kQuoteNegations) ||
                             mentions_money(words))) ||
                           has_word(words, "$ usd % per min minimum") ||
                           (name.has_unknown_words && !name.memory.empty())),
                      cell);
    });
  return unused;
}

}  // namespace stepcast
