// swift-tools-version: 6.0
import PackageDescription

// The package of bindings/swift, for a dependency by git URL: SwiftPM looks only here. A Mac downloads the release's XCFramework.
// Without one, and on Linux, pkg-config finds an installed libdtt.
typealias Framework = (url: String, checksum: String)
#if os(macOS)
    let framework: Framework? = nil // written by tools/dist/swift-manifest
#else
    let framework: Framework? = nil
#endif

let sources = "bindings/swift/Sources/"
let binary = framework.map { Target.binaryTarget(name: "CDtt", url: $0.url, checksum: $0.checksum) }
let privacy = "PrivacyInfo.xcprivacy"

let package = Package(
    name: "Dtt",
    platforms: [.macOS(.v13), .iOS(.v16)],
    products: [.library(name: "Dtt", targets: ["Dtt"])],
    targets: [
        binary ?? .systemLibrary(name: "CDtt", path: sources + "CDtt", pkgConfig: "dtt"),
        .target(
            name: "DttGenerated", dependencies: ["CDtt"], path: sources + "DttGenerated", swiftSettings: [.swiftLanguageMode(.v5)],
            linkerSettings: ["Network", "Security", "SystemConfiguration"].map {
                .linkedFramework($0, .when(platforms: [.macOS, .iOS]))
            }),
        .target(
            name: "Dtt", dependencies: ["DttGenerated"], path: sources + "Dtt",
            exclude: binary == nil ? [privacy] : [], resources: binary == nil ? [] : [.copy(privacy)]),
    ],
    swiftLanguageModes: [.v6]
)
