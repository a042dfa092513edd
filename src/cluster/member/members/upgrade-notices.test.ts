import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { MemberId } from '../../../platform/base/index.ts'
import { UpgradeNotices } from './upgrade-notices.ts'

test('a member repeats its consent to a peer that has reconnected, and forgets the peer’s', () => {
  const peer = 2n as MemberId
  const sent: unknown[] = []
  const notices = new UpgradeNotices({
    transport: { send: (_to: unknown, { mayFinish }: { mayFinish: boolean }) => sent.push(mayFinish) },
    directory: { peers: [peer], perMember: (map: unknown) => map },
    identity: { current: {} },
  } as never)
  notices.onUp(peer)
  notices.announce({ mayFinish: true })
  notices.onNotice(peer, { mayFinish: true, handsOverUnlisted: false })
  notices.onUp(peer)
  assert.deepEqual([sent, notices.of(peer).mayFinish], [[true, true], false])
})
