// A simulator has no Python. On Linux, tools/test/ios-app runs these tests.
#if os(Linux)
    import Dtt
    import Foundation
    import Testing

    @testable import TeamModel

    /// The model against Pia, a member in Python: see tests/apps/member.py. She is in one team at a time.
    @MainActor @Suite(.serialized, .timeLimit(.minutes(5))) struct TeamTests {
        let phone: Phone
        let ownersPhone: Phone
        let control: Topic

        init() async throws {
            let environment = ProcessInfo.processInfo.environment
            let bootstrap = try #require(environment["DTT_BOOTSTRAP"], "run tools/test/ios-app")
            let config = Testnet.nodeConfig(bootstrap: bootstrap.components(separatedBy: ","))
            phone = Phone(config)
            ownersPhone = Phone(config)
            control = try await Node(config).join(Ticket(environment["DTT_PEER"] ?? ""))
        }

        @discardableResult func pia(_ command: String) async throws -> String {
            String(decoding: try await control.requestAny(command, within: patience).content, as: UTF8.self)
        }

        @Test func anOwnerInvitesTalksSharesASettingAndRemoves() async throws {
            let team = try await phone.launchApp()
            try await team.open()
            #expect(team.state.phase == .noTeam)
            try await team.create(myName: "Ada")
            try await team.send("before Pia came 🎉")
            try await pia("accept \(team.invite(name: "Pia"))")
            #expect(try await pia("await_message before Pia came 🎉") == "Ada")
            try await team.reaches { $0.members.count == 2 }
            #expect(team.state.members.map(\.name) == ["Ada", "Pia"])
            #expect(team.state.members.map(\.isRemovable) == [false, true])

            try await team.setTitle("Garden")
            try await pia("await_title Garden")
            try await pia("title Kitchen")
            try await pia("say hello")
            try await team.reaches { $0.title == "Kitchen" && $0.lines.count == 2 }

            try await team.remove(team.state.members[1].id)
            try await pia("await_removal")
            try await team.reaches { $0.members.count == 1 }
            #expect(team.shown == ["Ada: before Pia came 🎉", "Pia: hello"])
            try await team.close()
        }

        @Test func aGuestPagesThroughTheHistoryAlsoAfterARestart() async throws {
            try await pia("create 120")
            var team = try await phone.launchApp()
            try await team.accept(link: " \(pia("invite Ada"))\n")
            try await team.reaches { $0.lines.last?.text == "old 120" }
            #expect(!team.state.isAdmin)
            #expect(team.state.members.map(\.isRemovable) == [false, false])
            for _ in 0..<2 {
                for first in [71, 21] {
                    #expect(team.shown == (first...120).map { "Pia: old \($0)" })
                    #expect(team.state.hasOlder)
                    try await team.loadOlder()
                }
                #expect(team.shown == (1...120).map { "Pia: old \($0)" })
                #expect(!team.state.hasOlder)
                team = try await phone.launchApp()
                try await team.open()
            }
            try await team.close()
        }

        @Test func aRemovedPhoneStaysRemovedAndCanBeInvitedAgainWithANewKey() async throws {
            try await pia("create 0")
            let first = try await phone.launchApp()
            try await first.accept(link: pia("invite Ada"))
            await #expect(throws: TeamError.self) { try await first.startOver() }
            try await pia("remove Ada")
            try await first.reaches { $0.phase == .removed }
            let team = try await phone.launchApp()
            try await team.open()
            #expect(team.state.phase == .removed)
            #expect(try await team.refresh() == nil)
            try await team.startOver()
            try await team.accept(link: pia("invite Ada again"))
            #expect(team.state.me != first.state.me)
            try await team.send("back")
            #expect(try await pia("await_message back") == "Ada again")
            try await team.close()
        }

        @Test func aGuestKeepsItsInvitationUntilTheOwnerIsBack() async throws {
            let owner = try await ownersPhone.launchApp()
            try await owner.create(myName: "Ada")
            let withdrawn = try await owner.invite(name: "Eve")
            try await owner.cancel(owner.invitations()[0])
            let first = try await phone.launchApp()
            try await first.accept(link: withdrawn)
            #expect(first.state.phase == .noTeam && first.state.status == "This invitation was canceled")

            let link = try await owner.invite(name: "Bob")
            try await ownersPhone.followed[0].suspend()
            first.isVisible = true
            async let givenUp: Void = first.accept(link: link)
            try await first.reaches { $0.phase == .joining }
            try await first.startOver()
            try await givenUp
            // A hidden app tries only once.
            first.isVisible = false
            try await first.accept(link: link)
            #expect(first.state.phase == .joining && first.state.awaitedOwner == owner.state.me)

            let guest = try await phone.launchApp()
            guest.isVisible = true
            async let opening: Void = guest.open()
            try await guest.reaches { $0.phase == .joining }
            owner.isVisible = true
            try await owner.open()
            try await opening
            #expect(guest.state.phase == .member)
            try await owner.close()
            try await guest.reaches { !$0.isConnected }
            try await guest.leave(tellsOwner: false)
            #expect(guest.state.phase == .noTeam)
        }

        @Test func aMessageOfAnEarlierRunIsConfirmedWhenAMemberHasIt() async throws {
            var team = try await phone.launchApp()
            try await team.create(myName: "Ada")
            try await team.send("anybody there?")
            team = try await phone.launchApp()
            try await team.open()
            let line = try #require(team.state.lines.first)
            #expect(team.state.isUnconfirmed(line) && !team.state.isConnected)
            try await pia("accept \(team.invite(name: "Pia"))")
            try await team.reaches { $0.isConnected && !$0.isUnconfirmed(line) }
            var lagged = team.state
            lagged.append(.lagged(missed: nil))
            var missed = team.state
            missed.prepend([.missed(author: line.author, first: 1, count: 1, session: 1)])
            #expect(!team.state.hasGaps && lagged.hasGaps && missed.hasGaps)
            try await team.close()
        }

        @Test func aMemberLeavesAndAnUnreadableLogCanBeGivenUp() async throws {
            try await pia("create 0")
            let team = try await phone.launchApp()
            try await team.accept(link: pia("invite Ada"))
            try await team.leave()
            try await pia("await_alone")
            try await team.create(myName: "Ada")
            try await team.close()
            try Data(repeating: 7, count: 6000).write(to: phone.folder.appendingPathComponent("team.log"))
            await #expect(throws: DttError.self) { try await team.open() }
            #expect(team.state.phase == .failed)
            try await team.startOver()
            try await team.create(myName: "Ada")
            #expect(team.state.phase == .member)
            try await team.close()
        }

        @Test func aBadLinkChangesNothing() async throws {
            try await pia("create 0")
            let team = try await phone.launchApp()
            for link in ["", "https://example.org", Team.linkPrefix + "dtt"] {
                await #expect(throws: DttError.self) { try await team.accept(link: link) }
                try await team.open()
                #expect(team.state.phase == .noTeam)
            }
            for ticket in [try Ticket.create().text, try await pia("ticket")] {
                await #expect(throws: TeamError.self) { try await team.accept(link: ticket) }
            }
            try await team.accept(link: pia("invite Ada"))
            let stored = phone.vault.secret
            let second = try await pia("invite Eve")
            await #expect(throws: TeamError.self) { try await team.accept(link: second) }
            #expect(phone.vault.secret == stored)
            try await team.close()
        }

        @Test func aRefreshCountsTheUnreadMessagesOfOthersIfOneIsNew() async throws {
            try await pia("create 1")
            var team = try await phone.launchApp()
            try await team.accept(link: pia("invite Ada"))
            try await team.reaches { $0.lines.count == 1 }
            try team.markSeen()
            try await team.send("my own")
            try await team.close()
            try await pia("say one")
            try await pia("say two")

            team = try await phone.launchApp()
            #expect(try await team.refresh(within: patience) == News(count: 2, author: "Pia", text: "two"))
            #expect(try await team.refresh(within: patience) == nil)
            try await team.open()
            let node = try #require(phone.followed.last)
            #expect(node.isSuspended)
            try await pia("say three")
            #expect(try await team.refresh(within: patience) == News(count: 3, author: "Pia", text: "three"))
            #expect(node.isSuspended)
            team.isVisible = true
            try await team.open()
            #expect(!node.isSuspended)
            try await team.close()
        }

        @Test func theScreenAndTheRefreshShareOneNode() async throws {
            try await phone.launchApp().create(myName: "Ada")
            phone.followed = []
            let team = try await phone.launchApp()
            team.isVisible = true
            async let news = team.refresh()
            async let opening: Void = team.open()
            try await team.open()
            try await opening
            let reported = try await news
            #expect(reported == nil)
            #expect(phone.followed.map(\.isSuspended) == [false])
            try await team.close()
        }

        @Test func aLockedVaultIsNotReplacedAndOneThatOutlivesTheAppIsIgnored() async throws {
            try await phone.launchApp().create(myName: "Ada")
            let stored = phone.vault.secret
            let team = try await phone.launchApp()
            phone.vault.isLocked = true
            await #expect(throws: MemoryVault.Locked.self) { try await team.open() }
            await #expect(throws: MemoryVault.Locked.self) { try await team.create(myName: "Ada") }
            #expect(phone.vault.secret == stored)
            phone.vault.isLocked = false
            try FileManager.default.removeItem(at: phone.folder)
            try await team.open()
            #expect(team.state.phase == .noTeam)
        }
    }
#endif
