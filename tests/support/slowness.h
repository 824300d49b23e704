// Sanitizers slow a program several times, so tests that stop or kill ranks multiply their time
// limits by this factor.
#pragma once

namespace stepcast {

inline constexpr int kSlowness =
#if defined(__SANITIZE_THREAD__)
    10;
#elif defined(__SANITIZE_ADDRESS__)
    4;
#else
    1;
#endif

}  // namespace stepcast
