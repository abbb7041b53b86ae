// swift-tools-version: 6.0
import Foundation
import PackageDescription

// The path of your clone of dtt. In a copy of this folder, change this line and nothing else.
let dtt = "../../.."

let clone = dtt.hasPrefix("/") ? dtt : "\(Context.packageDirectory)/\(dtt)"
if !FileManager.default.fileExists(atPath: "\(clone)/bindings/swift") {
    fatalError("\(clone) is no clone of dtt: set `dtt` in \(Context.packageDirectory)/Package.swift")
}

// The logic of the team app for iOS. It needs no framework of Apple's, so it is tested on Linux too. project.yml describes the app.
let package = Package(
    name: "TeamModel",
    platforms: [.iOS(.v16), .macOS(.v13)],
    products: [.library(name: "TeamModel", targets: ["TeamModel"])],
    dependencies: [.package(name: "Dtt", path: dtt)],
    targets: [
        .target(name: "TeamModel", dependencies: [.product(name: "Dtt", package: "Dtt")]),
        .testTarget(name: "TeamModelTests", dependencies: ["TeamModel"]),
    ],
    swiftLanguageModes: [.v6]
)
