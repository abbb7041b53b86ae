// swift-tools-version: 6.0
import PackageDescription

// The package of bindings/swift, for a dependency by a clone's path or by git URL. On a Mac, a clone uses the XCFramework that
// tools/dist/xcframework builds, and a dependency by URL downloads that of the release. Without a release, and on Linux, libdtt has to be
// installed. SwiftPM caches the result of a manifest, so this choice must not depend on which files exist.
typealias Framework = (url: String, checksum: String)
#if os(macOS)
    let framework: Framework? = nil // written by tools/dist/swift-manifest
    // SwiftPM first reads a dependency by URL straight from git, without a folder, and then from its folder of checkouts.
    let folders = Context.packageDirectory.split(separator: "/")
    let isFetched = folders.isEmpty || folders.dropLast().last == "checkouts"
    let released = framework.map { Target.binaryTarget(name: "CDtt", url: $0.url, checksum: $0.checksum) }
    let binary: Target? = isFetched ? released : .binaryTarget(name: "CDtt", path: "bindings/swift/CDtt.xcframework")
#else
    let binary: Target? = nil
#endif

let sources = "bindings/swift/Sources/"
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
                LinkerSetting.linkedFramework($0, .when(platforms: [.macOS, .iOS]))
            } + [.linkedLibrary("resolv", .when(platforms: [.iOS]))]),
        .target(
            name: "Dtt", dependencies: ["DttGenerated"], path: sources + "Dtt",
            exclude: binary == nil ? [privacy] : [], resources: binary == nil ? [] : [.copy(privacy)]),
    ],
    swiftLanguageModes: [.v6]
)
