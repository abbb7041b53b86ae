// swift-tools-version: 6.0
import PackageDescription

let dtt: Target.Dependency = .product(name: "Dtt", package: "Dtt")

let package = Package(
    name: "DttExamples",
    platforms: [.macOS(.v13)],
    dependencies: [.package(name: "Dtt", path: "../../..")],
    targets: [
        .executableTarget(name: "Chat", dependencies: [dtt]),
        .executableTarget(name: "DemoPeer", dependencies: [dtt]),
        .executableTarget(name: "Bench", dependencies: [dtt]),
    ],
    swiftLanguageModes: [.v6]
)
