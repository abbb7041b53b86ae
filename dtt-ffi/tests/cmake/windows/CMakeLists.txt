# A project of a user's on Windows: it finds the library and links it.
cmake_minimum_required(VERSION 4.4)
project(dtt_user C)
find_package(dtt 0.1 REQUIRED)
add_executable(version version.c)
target_link_libraries(version dtt::dtt)
# Windows looks for a library beside the program.
add_custom_command(TARGET version POST_BUILD
    COMMAND ${CMAKE_COMMAND} -E copy_if_different $<TARGET_FILE:dtt::dtt> $<TARGET_FILE_DIR:version>)
