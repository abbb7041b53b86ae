// swift-tools-version: 6.0
import PackageDescription

// The package of bindings/swift, for a dependency by git URL: SwiftPM looks only here. pkg-config finds an installed libdtt.
let sources = "bindings/swift/Sources/"

let package = Package(
    name: "Dtt",
    platforms: [.macOS(.v13)],
    products: [.library(name: "Dtt", targets: ["Dtt"])],
    targets: [
        .systemLibrary(name: "CDtt", path: sources + "CDtt", pkgConfig: "dtt"),
        .target(name: "DttGenerated", dependencies: ["CDtt"], path: sources + "DttGenerated", swiftSettings: [.swiftLanguageMode(.v5)]),
        .target(name: "Dtt", dependencies: ["DttGenerated"], path: sources + "Dtt", exclude: ["PrivacyInfo.xcprivacy"]),
    ],
    swiftLanguageModes: [.v6]
)
