# The team app for iOS. Run tools/dist/xcframework, then `xcodegen` in this folder, and open Team.xcodeproj.
name: Team
options:
  bundleIdPrefix: org.example
  deploymentTarget:
    iOS: "16.0"
packages:
  # It brings Dtt with it, whose path only Package.swift has.
  TeamModel:
    path: .
targets:
  Team:
    type: application
    platform: iOS
    sources: [App]
    dependencies:
      - package: TeamModel
    settings:
      base:
        INFOPLIST_FILE: App/Info.plist
        PRODUCT_BUNDLE_IDENTIFIER: org.example.team
        SWIFT_VERSION: "6.0"
    scheme: {}
