# An application that ships the shared library with itself, in both usual ways.
cmake_minimum_required(VERSION 4.4)
project(dtt_shipping C)
set(CMAKE_C_STANDARD 23)
find_package(dtt 0.1 REQUIRED)
file(WRITE "${CMAKE_BINARY_DIR}/app.c" "#include <dtt.h>\nint main(void) { return dtt_version() == 0; }\n")
add_executable(app "${CMAKE_BINARY_DIR}/app.c")
target_link_libraries(app dtt::dtt)
set_target_properties(app PROPERTIES INSTALL_RPATH "$ORIGIN")

install(TARGETS app DESTINATION artifacts)
install(IMPORTED_RUNTIME_ARTIFACTS dtt::dtt DESTINATION artifacts)

install(TARGETS app DESTINATION file)
install(FILES $<TARGET_FILE:dtt::dtt> DESTINATION file)
