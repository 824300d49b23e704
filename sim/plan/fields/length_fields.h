// The fields of "training" that describe samples of unequal length.
#pragma once

#include "sim/plan/fields/fields.h"
#include "sim/plan/microbatches.h"

namespace stepcast {

/// The maximum number of entries in a list of sample lengths. A list that was read from a separate
/// file gets inlined when the scenario is saved, and a longer list would make the scenario file too
/// large.
inline constexpr std::size_t kMaxListedLengths = 1'000'000;
inline constexpr std::int64_t kLongestSample = 100'000'000;

inline constexpr std::string_view kBatchings[] = {"padded", "padded_to_max", "padding_free",
                                                  "packed", "concatenated"};
inline constexpr std::string_view kTooLongs[] = {"cut", "drop", "split"};

/// Parses training.lengths, which is a distribution, a list of sample lengths or a file path. The
/// scenario loader reads the file later, so for a path this function only sets a placeholder length
/// of one token.
void read_lengths(const JsonValue& value, Problems& problems, Training& training);
/// Returns the JSON value of training.lengths, or "" if there are none.
std::string lengths_json(const Training& training);

inline constexpr FieldRow<Training> kLengthsField =
    custom_field<Training>(
        "lengths",
        "Tokens of the samples, of which `seq_len` is then the limit: a log-normal distribution "
        "`{\"mean\": 600, \"sd\": 450, \"seed\": 0}`, a list, or the path of a file of numbers",
        R"({"type": ["object", "array", "string"]})", read_lengths, lengths_json)
        .by_default("all `seq_len`");

inline constexpr FieldRow<Training> kBatchingField =
    field<&Training::lengths, &SequenceLengths::batching>(
        "batching",
        "How samples form a microbatch. Batch sizes count samples, but with `packed` and "
        "`concatenated` sequences of `seq_len`")
        .one_of(choices_in<kBatchings>)
        .only_with("lengths", has_lengths);

inline constexpr FieldRow<Training> kTooLongField =
    field<&Training::lengths, &SequenceLengths::too_long>(
        "too_long", "What happens to a sample of more than `seq_len` tokens")
        .one_of(choices_in<kTooLongs>)
        .only_with(
            "lengths and a batching other than \"concatenated\"", [](const Training& training) {
              return has_lengths(training) && training.lengths->batching != Batching::kConcatenated;
            });

inline constexpr FieldRow<Training> kAttentionSkipsPaddingField =
    field<&Training::lengths, &SequenceLengths::attention_skips_padding>(
        "attention_skips_padding",
        "Fused attention removes padding first, as Transformers' `flash_attention_2` does")
        .only_with("lengths and batching \"padded\" or \"padded_to_max\"",
                   [](const Training& training) {
                     return has_lengths(training) && training.lengths->pads();
                   });

}  // namespace stepcast
