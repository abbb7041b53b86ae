pluginManagement { repositories { google(); mavenCentral() } }
dependencyResolutionManagement { repositories { mavenLocal { content { includeGroup("dtt") } }; google(); mavenCentral() } }
rootProject.name = "team"
