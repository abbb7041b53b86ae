// swift-tools-version: 6.0
import PackageDescription

// A chat for iOS. Add this package to an app, and make `ChatScene(topic:secret:)` its body.
let package = Package(
    name: "PhoneChat",
    platforms: [.iOS(.v16), .macOS(.v13)],
    products: [.library(name: "PhoneChat", targets: ["PhoneChat"])],
    dependencies: [.package(path: "../../../bindings/swift")],
    targets: [
        .target(name: "PhoneChat", dependencies: [.product(name: "Dtt", package: "swift")]),
        .testTarget(name: "PhoneChatTests", dependencies: ["PhoneChat"]),
    ],
    swiftLanguageModes: [.v6]
)
