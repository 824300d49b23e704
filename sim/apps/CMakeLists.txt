# A group needs only the simulator and the groups before it.
add_subdirectory(interop)
add_subdirectory(fit)
add_subdirectory(choose)
add_subdirectory(rl)
add_subdirectory(judge)
add_subdirectory(html)
add_subdirectory(schema)
