// The instructions that compute each lane's result from that lane's operands.
//
// The approximate ones (`ex2.approx`, `rcp.approx`) are computed exactly, so the errors of a GPU's
// special function units do not show here.
#include <algorithm>
#include <cfenv>
#include <cmath>
#include <limits>
#include <utility>

#include "tests/emulation/ptx/instruction_set.h"
#include "tests/emulation/ptx/narrow_floats.h"
#include "tests/emulation/ptx/warp.h"

namespace stepcast::emulation::ptx {
namespace {

using U16 = std::uint16_t;
using U32 = std::uint32_t;
using U64 = std::uint64_t;

template <typename T>
constexpr U32 kBits = 8 * sizeof(T);

/// Calls `Function` in each lane, on the source operands as the types of its parameters.
template <typename Function, typename... Sources, std::size_t... kIndex>
void call_in_lanes(Warp& warp, const Instruction& instruction, LaneMask lanes,
                   std::index_sequence<kIndex...> /*sources*/) {
  const std::array sources = {warp.operand(instruction, 1 + kIndex).data()...};
  U64* const result = warp.operand(instruction, 0).data();
  for_each_lane(lanes, [&](std::size_t lane) {
    result[lane] = bits_of(Function{}(value_of<Sources>(sources[kIndex][lane])...));
  });
}

template <typename Function, typename Result, typename... Sources>
Semantics lanewise(Result (Function::* /*call*/)(Sources...) const) {
  return {[](Warp& warp, const Instruction& instruction, LaneMask lanes) {
    call_in_lanes<Function, Sources...>(warp, instruction, lanes,
                                        std::index_sequence_for<Sources...>{});
  }};
}

/// Defines an instruction by a lambda from its source operands to its result.
template <typename Function>
void define(InstructionSet& set, const std::string& mnemonic, Function /*function*/) {
  set[mnemonic] = lanewise(&Function::operator());
}

// ---- bits and integers ----

/// Defines what is the same for all types of a width. Arithmetic wraps around in the low bits.
void add_untyped(InstructionSet& set, const std::string& type) {
  define(set, "mov" + type, [](U64 a) { return a; });
  define(set, "selp" + type, [](U64 a, U64 b, bool first) { return first ? a : b; });
  define(set, "and" + type, [](U64 a, U64 b) { return a & b; });
  define(set, "or" + type, [](U64 a, U64 b) { return a | b; });
  define(set, "xor" + type, [](U64 a, U64 b) { return a ^ b; });
  define(set, "not" + type, [](U64 a) { return ~a; });
}

void add_wrapping(InstructionSet& set, const std::string& type) {
  define(set, "add" + type, [](U64 a, U64 b) { return a + b; });
  define(set, "sub" + type, [](U64 a, U64 b) { return a - b; });
  define(set, "neg" + type, [](U64 a) { return 0 - a; });
  define(set, "mul.lo" + type, [](U64 a, U64 b) { return a * b; });
  define(set, "mad.lo" + type, [](U64 a, U64 b, U64 c) { return a * b + c; });
}

template <typename T>
void add_comparisons(InstructionSet& set, const std::string& type) {
  define(set, "setp.eq" + type, [](T a, T b) { return a == b; });
  define(set, "setp.ne" + type, [](T a, T b) { return a < b || a > b; });
  define(set, "setp.lt" + type, [](T a, T b) { return a < b; });
  define(set, "setp.le" + type, [](T a, T b) { return a <= b; });
  define(set, "setp.gt" + type, [](T a, T b) { return a > b; });
  define(set, "setp.ge" + type, [](T a, T b) { return a >= b; });
}

/// PTX leaves the result of a division by zero unspecified, and one that overflows wraps around.
template <typename T>
U64 quotient(T a, T b) {
  if (b == 0) return ~U64{0};
  return std::is_signed_v<T> && b == static_cast<T>(-1) ? 0 - bits_of(a) : bits_of(a / b);
}

template <typename T>
void add_integers(InstructionSet& set, const std::string& type) {
  __extension__ using Wide = std::conditional_t<std::is_signed_v<T>, __int128, unsigned __int128>;
  add_untyped(set, type);
  add_wrapping(set, type);
  add_comparisons<T>(set, type);
  define(set, "mul.wide" + type, [](T a, T b) { return bits_of(a) * bits_of(b); });
  define(set, "mad.wide" + type, [](T a, T b, U64 c) { return bits_of(a) * bits_of(b) + c; });
  define(set, "mul.hi" + type, [](T a, T b) { return static_cast<T>(Wide{a} * b >> kBits<T>); });
  define(set, "div" + type, [](T a, T b) { return quotient(a, b); });
  define(set, "rem" + type, [](T a, T b) { return bits_of(a) - quotient(a, b) * bits_of(b); });
  define(set, "min" + type, [](T a, T b) { return std::min(a, b); });
  define(set, "max" + type, [](T a, T b) { return std::max(a, b); });
  define(set, "abs" + type, [](T a) { return a > 0 ? bits_of(a) : 0 - bits_of(a); });
  define(set, "shr" + type,
         [](T a, U32 shift) { return static_cast<T>(Wide{a} >> std::min(shift, kBits<T>)); });
  define(set, "bfe" + type, [](T a, std::uint8_t first, std::uint8_t length) {
    const Wide shifted = Wide{a} >> std::min<U32>(first, kBits<T>);
    const U32 above = 128 - std::min<U32>(length, kBits<T>);
    return length == 0 ? T{0} : static_cast<T>(shifted << above >> above);
  });
}

template <typename T>
void add_bit_strings(InstructionSet& set, const std::string& type) {
  add_integers<T>(set, type);
  define(set, "shl" + type, [](U64 a, U32 shift) { return shift < kBits<T> ? a << shift : 0; });
  define(set, "popc" + type, [](T a) { return std::popcount(a); });
  define(set, "clz" + type, [](T a) { return std::countl_zero(a); });
  define(set, "brev" + type, [](T a) {
    U64 reversed = 0;
    for (U32 bit = 0; bit < kBits<T>; ++bit) reversed = reversed << 1 | (a >> bit & 1U);
    return reversed;
  });
  define(set, "bfi" + type, [](U64 field, U64 into, std::uint8_t first, std::uint8_t length) {
    if (first >= kBits<T>) return into;
    const U64 mask = (length >= 64 ? ~U64{0} : (U64{1} << length) - 1) << first;
    return (into & ~mask) | (field << first & mask);
  });
}

/// Each 4 bits of `selectors` choose one of the 8 bytes, or with their top bit its sign.
U32 permuted_bytes(U32 low, U32 high, U32 selectors) {
  const U64 bytes = U64{high} << 32 | low;
  U32 result = 0;
  for (U32 i = 0; i < 4; ++i) {
    const U32 selector = selectors >> (4 * i);
    U32 byte = bytes >> (selector % 8 * 8) & 0xff;
    if ((selector & 8) != 0) byte = byte >= 0x80 ? 0xff : 0;
    result |= byte << (8 * i);
  }
  return result;
}

/// `mov.b64 d, {a, b}` joins equal parts, the first in the low bits.
template <typename T>
void pack(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  const std::size_t parts = instruction.operands.size() - 1, width = kBits<T> / parts;
  for_each_lane(lanes, [&](std::size_t lane) {
    U64 whole = 0;
    for (std::size_t part = 0; part < parts; ++part)
      whole |= warp.operand(instruction, 1 + part)[lane] % (U64{1} << width) << (part * width);
    warp.operand(instruction, 0)[lane] = whole;
  });
}

template <typename T>
void unpack(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  const std::size_t parts = instruction.operands.size() - 1, width = kBits<T> / parts;
  const Register whole = warp.operand(instruction, parts);
  for (std::size_t part = 0; part < parts; ++part) {
    Register& result = warp.operand(instruction, part);
    for_each_lane(lanes, [&](std::size_t lane) { result[lane] = whole[lane] >> (part * width); });
  }
}

void add_bit_manipulation(InstructionSet& set) {
  add_bit_strings<U16>(set, ".b16");
  add_bit_strings<U32>(set, ".b32");
  add_bit_strings<U64>(set, ".b64");
  add_untyped(set, ".pred");
  define(set, "prmt.b32", [](U32 a, U32 b, U32 c) { return permuted_bytes(a, b, c); });
  define(set, "bfind.u32", [](U32 a) { return 31 - std::countl_zero(a); });
  define(set, "bfind.shiftamt.u32", [](U32 a) { return a == 0 ? -1 : std::countl_zero(a); });
  define(set, "shf.l.wrap.b32",
         [](U32 low, U32 high, U32 shift) { return (U64{high} << 32 | low) << shift % 32 >> 32; });
  define(set, "shf.r.wrap.b32",
         [](U32 low, U32 high, U32 shift) { return (U64{high} << 32 | low) >> shift % 32; });
  set["mov.b32.pack"] = {pack<U32>};
  set["mov.b64.pack"] = {pack<U64>};
  set["mov.b32.unpack"] = {unpack<U32>};
  set["mov.b64.unpack"] = {unpack<U64>};
}

// ---- floating point ----

/// `.ftz` flushes subnormal inputs and results to zero.
template <typename T>
T flushed(T x) {
  return std::fabs(x) < std::numeric_limits<T>::min() ? std::copysign(T{0}, x) : x;
}

template <typename T>
void add_floats(InstructionSet& set, const std::string& type) {
  add_untyped(set, type);
  add_comparisons<T>(set, type);
  // The unordered comparisons also hold if an operand is a NaN.
  define(set, "setp.equ" + type, [](T a, T b) { return !std::islessgreater(a, b); });
  define(set, "setp.neu" + type, [](T a, T b) { return a != b; });
  define(set, "setp.ltu" + type, [](T a, T b) { return !std::isgreaterequal(a, b); });
  define(set, "setp.leu" + type, [](T a, T b) { return !std::isgreater(a, b); });
  define(set, "setp.gtu" + type, [](T a, T b) { return !std::islessequal(a, b); });
  define(set, "setp.geu" + type, [](T a, T b) { return !std::isless(a, b); });
  define(set, "setp.nan" + type, [](T a, T b) { return std::isunordered(a, b); });
  define(set, "setp.num" + type, [](T a, T b) { return !std::isunordered(a, b); });
  // Without `.rn`, ptxas may also fuse a product with a sum.
  for (const std::string rounding : {"", ".rn"}) {
    define(set, "add" + rounding + type, [](T a, T b) { return a + b; });
    define(set, "sub" + rounding + type, [](T a, T b) { return a - b; });
    define(set, "mul" + rounding + type, [](T a, T b) { return a * b; });
  }
  define(set, "fma.rn" + type, [](T a, T b, T c) { return std::fma(a, b, c); });
  define(set, "div.rn" + type, [](T a, T b) { return a / b; });
  define(set, "rcp.rn" + type, [](T a) { return 1 / a; });
  define(set, "rcp.approx.ftz" + type, [](T a) { return flushed(1 / flushed(a)); });
  define(set, "sqrt.rn" + type, [](T a) { return std::sqrt(a); });
  define(set, "rsqrt.approx" + type, [](T a) { return static_cast<T>(1 / std::sqrt(1.0 * a)); });
  define(set, "min" + type, [](T a, T b) { return std::fmin(a, b); });
  define(set, "max" + type, [](T a, T b) { return std::fmax(a, b); });
  define(set, "abs" + type, [](T a) { return std::fabs(a); });
  define(set, "neg" + type, [](T a) { return -a; });
  define(set, "copysign" + type,
         [](T sign, T magnitude) { return std::copysign(magnitude, sign); });
  define(set, "cvt.rni" + type + type, [](T a) { return std::nearbyint(a); });
  define(set, "cvt.rzi" + type + type, [](T a) { return std::trunc(a); });
  define(set, "cvt.rmi" + type + type, [](T a) { return std::floor(a); });
  define(set, "cvt.rpi" + type + type, [](T a) { return std::ceil(a); });
}

/// CUDA's expf() reduces its argument with this instruction.
void fma_rounding_down(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  std::fesetround(FE_DOWNWARD);
  find_semantics("fma.rn.f32")->execute(warp, instruction, lanes);
  std::fesetround(FE_TONEAREST);
}

void add_special_functions(InstructionSet& set) {
  set["fma.rm.f32"] = {fma_rounding_down};
  define(set, "ex2.approx.f32", [](float a) { return std::exp2(a); });
  define(set, "ex2.approx.ftz.f32", [](float a) { return flushed(std::exp2(a)); });
  define(set, "lg2.approx.f32", [](float a) { return std::log2(a); });
  define(set, "tanh.approx.f32", [](float a) { return std::tanh(a); });
  define(set, "div.approx.f32", [](float a, float b) { return a / b; });
  define(set, "cvt.sat.f32.f32", [](float a) { return a > 0 ? std::min(a, 1.0F) : 0.0F; });
}

// ---- conversions ----

/// A conversion to an integer saturates, and gives 0 for a NaN.
template <typename To>
To saturated(double whole) {
  using Limits = std::numeric_limits<To>;
  if (std::isnan(whole)) return 0;
  if (whole >= static_cast<double>(Limits::max())) return Limits::max();
  return whole <= static_cast<double>(Limits::min()) ? Limits::min() : static_cast<To>(whole);
}

/// Calls visit(a value of the type, its suffix) for each integer type.
template <typename Visit>
void for_each_integer_type(Visit visit) {
  visit(std::int8_t{}, ".s8"), visit(std::uint8_t{}, ".u8");
  visit(std::int16_t{}, ".s16"), visit(U16{}, ".u16");
  visit(std::int32_t{}, ".s32"), visit(U32{}, ".u32");
  visit(std::int64_t{}, ".s64"), visit(U64{}, ".u64");
}

template <typename Integer, typename Float>
void add_float_conversions(InstructionSet& set, const std::string& integer,
                           const std::string& floating) {
  define(set, "cvt.rn" + floating + integer, [](Integer a) { return static_cast<Float>(a); });
  define(set, "cvt.rzi" + integer + floating,
         [](Float a) { return saturated<Integer>(std::trunc(a)); });
  define(set, "cvt.rni" + integer + floating,
         [](Float a) { return saturated<Integer>(std::nearbyint(a)); });
}

template <typename To, typename From>
void add_integer_conversion(InstructionSet& set, const std::string& types) {
  define(set, "cvt" + types, [](From a) { return static_cast<To>(a); });
}

void add_conversions(InstructionSet& set) {
  for_each_integer_type([&]<typename To>(To, const std::string& to) {
    add_float_conversions<To, float>(set, to, ".f32");
    add_float_conversions<To, double>(set, to, ".f64");
    for_each_integer_type([&]<typename From>(From, const std::string& from) {
      add_integer_conversion<To, From>(set, to + from);
    });
  });
  define(set, "cvt.f64.f32", [](float a) { return static_cast<double>(a); });
  define(set, "cvt.rn.f32.f64", [](double a) { return static_cast<float>(a); });
  define(set, "cvt.f32.f16", [](U16 a) { return from_f16(a); });
  define(set, "cvt.f32.bf16", [](U16 a) { return from_bf16(a); });
  define(set, "cvt.rn.f16.f32", [](float a) { return encoded(kF16, a); });
  define(set, "cvt.rn.bf16.f32", [](float a) { return encoded(kBf16, a); });
  // A conversion of two values puts its first operand in the upper half.
  define(set, "cvt.rn.f16x2.f32",
         [](float a, float b) { return encoded(kF16, a) << 16 | encoded(kF16, b); });
  define(set, "cvt.rn.bf16x2.f32",
         [](float a, float b) { return encoded(kBf16, a) << 16 | encoded(kBf16, b); });
}

/// Each reading advances the clock by about half a millisecond, so that a spin loop soon ends.
void read_clock(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  constexpr U64 kCyclesPerReading = 1 << 20;
  for_each_lane(lanes, [&](std::size_t lane) {
    warp.operand(instruction, 0)[lane] = warp.at(kClock)[lane] += kCyclesPerReading;
  });
}

}  // namespace

void add_arithmetic(InstructionSet& set) {
  add_integers<std::int16_t>(set, ".s16");
  add_integers<std::int32_t>(set, ".s32");
  add_integers<std::int64_t>(set, ".s64");
  add_integers<U16>(set, ".u16");
  add_integers<U32>(set, ".u32");
  add_integers<U64>(set, ".u64");
  add_bit_manipulation(set);
  add_floats<float>(set, ".f32");
  add_floats<double>(set, ".f64");
  add_special_functions(set);
  add_conversions(set);
  set["clock64"] = {read_clock};
}

}  // namespace stepcast::emulation::ptx
