/**
 * Copies of available spaces whose disk is gone. Such a copy takes writes alone, so nobody but a person can say that
 * nothing is to be had from it any more: a server that this one cannot reach may well be reached by clients.
 */
import type { MemberId, Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Replica } from '../../replication/replica/index.ts'
import type { SpaceCopy, SpaceRecord } from '../../protocol/wire/index.ts'
import { encodeSpaceChange } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'

/** The catalogue may change between two steps, and the next one is planned anew. */
const AGAIN_MS = 50

/**
 * Returns the copies after the next step that forgets those for which `isLost` is true: a copy has to leave before it
 * vanishes. Returns undefined if there is none, or if none would be left. If all complete copies are lost, the joining
 * ones keep whatever they have, and wait for nobody any more.
 */
export function withoutLost(
  { copies }: Pick<SpaceRecord, 'copies'>,
  isLost: (copy: SpaceCopy) => boolean,
): readonly SpaceCopy[] | undefined {
  const lost = copies.filter(isLost)
  if (lost.length === 0 || lost.length === copies.length) return undefined
  if (lost.some(({ state }) => state !== 'leaving'))
    return copies.map((copy) => (lost.includes(copy) ? { ...copy, state: 'leaving', reason: 'drained' } : copy))
  const left = copies.filter((copy) => !lost.includes(copy))
  return left.every(({ state }) => state === 'joining') ? left.map((copy) => ({ ...copy, state: 'stays' })) : left
}

/**
 * Takes the server's copies of available spaces out of the catalogue. A space keeps its last copy, because nothing
 * would be left of it.
 */
export function forgetCopies(
  { home, clock }: { readonly home: Replica; readonly clock: World['clock'] },
  server: MemberId,
  deadlineMs: number,
  done: (result: Result<void>) => void,
): void {
  const step = (): void =>
    home.linearizable(deadlineMs, (fresh) => {
      if (!fresh.ok) return done(fresh)
      for (const space of home.spaces()) {
        const copies = space.kind === 'available' ? withoutLost(space, (copy) => copy.server === server) : undefined
        if (copies === undefined) continue
        const { number, version, wanted } = space
        const bytes = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
        return home.propose({ kind: 'space', bytes, session: undefined, deadlineMs }, (result) => {
          if (result.ok) step()
          else if (clock.monotonicMs() + AGAIN_MS < deadlineMs) clock.setTimer(AGAIN_MS, step)
          else done(result)
        })
      }
      return done(ok())
    })
  step()
}
