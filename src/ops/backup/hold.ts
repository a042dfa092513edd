/** Holds the content of all files as long as a backup or a restore needs it (`objects/s3/saving/holds.ts`). */
import { failure, SkeinError } from '../../platform/base/index.ts'
import type { SavingCalls } from '../../client/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { BackupContext } from './context.ts'
import { drawName, passes, sleep } from './context.ts'

/** The cluster ends a hold that was not renewed for so long. */
const ENDS_MS = 180_000
const RENEW_MS = 20_000
/** A renewal serves for so long, because each one is an entry in the cluster's log. */
const FRESH_MS = 30_000
const PAUSE_MS = 1_000

export interface Hold {
  readonly id: string
  readonly calls: SavingCalls
  /** Rejects with `lease-lost` if the cluster has ended the hold, so that content may be gone. */
  check(): Promise<void>
  /** The same, but always asks. Resolves with a revision that has every file whose upload was acknowledged before. */
  confirm(): Promise<number>
  end(): Promise<void>
}

const BEGIN_ATTEMPTS = 3

/** Resolves with the id of a new hold. A hold whose outcome is unknown is left to expire, and another one is taken. */
async function beginHold(world: BackupContext['world'], calls: SavingCalls): Promise<string | undefined> {
  for (let attempt = 1; ; attempt++) {
    const id = drawName(world)
    try {
      return (await calls.hold(id, 'begin')) === 0 ? undefined : id
    } catch (error) {
      if (attempt === BEGIN_ATTEMPTS || !(error instanceof SkeinError) || error.code !== 'outcome-unknown') throw error
    }
  }
}

/** Resolves with undefined if the cluster has no files. Rejects with `unimplemented` until its upgrade is finished. */
export async function holdFiles(
  { world }: Pick<BackupContext, 'world'>,
  calls: SavingCalls,
): Promise<Hold | undefined> {
  const { clock } = world
  let renewedMs = clock.monotonicMs()
  const id = await beginHold(world, calls)
  if (id === undefined) return undefined
  let isOver = false
  let hasEnded = false
  let timer: Timer | undefined
  const confirm = async (): Promise<number> => {
    for (;;) {
      const askedMs = clock.monotonicMs()
      try {
        const revision = hasEnded ? 0 : await calls.hold(id, 'renew')
        hasEnded = revision === 0
        if (hasEnded) throw ENDED()
        renewedMs = askedMs
        return revision
      } catch (error) {
        // A cluster without a leader ends no hold, and mostly has one again soon.
        if (isOver || hasEnded || !passes(error) || clock.monotonicMs() - renewedMs > ENDS_MS) throw error
        await sleep(world, PAUSE_MS)
      }
    }
  }
  const renewLater = (): void => {
    timer = clock.setTimer(RENEW_MS, () => {
      // The last look before the moment is written decides.
      confirm()
        .catch(() => 0)
        .finally(() => {
          if (!isOver && !hasEnded) renewLater()
        })
    })
  }
  renewLater()
  return {
    id,
    calls,
    confirm,
    async check() {
      if (hasEnded || clock.monotonicMs() - renewedMs > FRESH_MS) await confirm()
    },
    async end() {
      isOver = true
      timer?.cancel()
      // It ends by itself after some minutes.
      await calls.hold(id, 'end').catch(() => {})
    },
  }
}

const ENDED = (): SkeinError =>
  new SkeinError({
    ...failure('lease-lost', 'the cluster no longer keeps the files that were deleted meanwhile'),
    hint: 'Its disks are nearly full, or it has heard nothing from this command for minutes. Begin again: what was sent is not sent again.',
  })
