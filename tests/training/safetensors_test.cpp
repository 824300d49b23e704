#include "kernels/runtime/training/safetensors.h"

#include <gtest/gtest.h>

#include <cstring>

#include "sim/base/error.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

/// As the format's own description has it: length, header, data.
std::string file_of(const std::string& header, const std::string& data) {
  std::string text(8, '\0');
  text[0] = static_cast<char>(header.size());
  text[1] = static_cast<char>(header.size() >> 8);
  return text + header + data;
}

std::string numbers(const std::vector<float>& values) {
  return {reinterpret_cast<const char*>(values.data()), values.size() * sizeof(float)};
}

TEST(Safetensors, HeaderIsThatOfTheFormat) {
  const std::string header = safetensors_header(
      {{.name = "a", .shape = {2, 3}}, {.name = "b", .shape = {4}}}, {{"steps", "20"}});
  const std::string json =
      "{\"__metadata__\": {\"steps\": \"20\"}, "
      "\"a\": {\"dtype\": \"F32\", \"shape\": [2, 3], \"data_offsets\": [0, 24]}, "
      "\"b\": {\"dtype\": \"F32\", \"shape\": [4], \"data_offsets\": [24, 40]}}";
  const std::size_t padded = (json.size() + 7) / 8 * 8;
  EXPECT_EQ(header, file_of(json + std::string(padded - json.size(), ' '), ""));
}

/// The file is built without stepcast's writer, and has a different order.
TEST(Safetensors, ReadsFilesOfOthers) {
  const ScratchFolder folder;
  const Safetensors file(folder.write(
      "model", file_of("{\"second\":{\"data_offsets\":[4,12],\"shape\":[2],\"dtype\":\"F32\"},"
                       "\"first\":{\"dtype\":\"F32\",\"shape\":[],\"data_offsets\":[0,4]}}   ",
                       numbers({1.5f, -2, 3}))));
  EXPECT_TRUE(file.metadata().empty());
  const StoredTensor& second = file.tensors().at("second");
  EXPECT_EQ(second.shape, (std::vector<std::int64_t>{2}));
  float last = 0;
  file.read(second, 1, std::span(&last, 1));
  EXPECT_EQ(last, 3);
  EXPECT_EQ(file.tensors().at("first").elements(), 1);
}

TEST(Safetensors, BadFilesAreRefusedWithTheReason) {
  struct Case {
    const char* words;
    std::string text;
  };
  const auto tensor = [](const char* offsets, const char* shape = "[2]",
                         const char* dtype = "\"F32\"") {
    return std::string("{\"a\":{\"dtype\":") + dtype + ",\"shape\":" + shape +
           ",\"data_offsets\":" + offsets + "}}";
  };
  const std::string eight(8, '\0');
  const Case cases[] = {
      {"less than 8 bytes", "abc"},
      {"first 8 bytes say", std::string(8, '\xff') + "{}"},
      {"does not begin with {", file_of("[]", "")},
      {"not those of its shape", file_of(tensor("[0,4]"), eight)},
      {"not those of its shape", file_of(tensor("[8,0]"), eight)},
      {"not those of its shape", file_of(tensor("[0,8]", "[4611686018427387904,4]"), eight)},
      {"may be truncated", file_of(tensor("[0,8]"), "1234")},
      {"bytes after its last tensor", file_of(tensor("[0,8]"), eight + "more")},
      {"overlap or leave gaps", file_of(tensor("[4,12]"), eight + "more")},
      {"only \"F32\" is read", file_of(tensor("[0,4]", "[2]", "\"BF16\""), "1234")},
      {"two \"data_offsets\"", file_of(tensor("[0]"), eight)},
  };
  const ScratchFolder folder;
  for (const Case& c : cases) {
    try {
      const Safetensors file(folder.write("model", c.text));
      ADD_FAILURE() << c.words;
    } catch (const Error& error) {
      EXPECT_NE(std::string(error.what()).find(c.words), std::string::npos) << error.what();
    }
  }
}

}  // namespace
}  // namespace stepcast
