// swift-tools-version: 6.0
import PackageDescription

// The logic of the team app for iOS. It needs no framework of Apple's, so it is tested on Linux too. project.yml describes the app.
let package = Package(
    name: "TeamModel",
    platforms: [.iOS(.v16), .macOS(.v13)],
    products: [.library(name: "TeamModel", targets: ["TeamModel"])],
    dependencies: [.package(path: "../../../bindings/swift")],
    targets: [
        .target(name: "TeamModel", dependencies: [.product(name: "Dtt", package: "swift")]),
        .testTarget(name: "TeamModelTests", dependencies: ["TeamModel"]),
    ],
    swiftLanguageModes: [.v6]
)
