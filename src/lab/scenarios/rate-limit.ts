/**
 * Rate limiter workload with one window that outlasts the run: exactly the limit must be admitted. Half the calls write
 * a key in the same transaction, which must exist if and only if the call was admitted.
 */
import { codecs, type Client, type RateLimiter, type View } from '../../client/index.ts'
import { isUnknownOutcome, type ScenarioTemplate } from './scenario-template.ts'

/**
 * `allowed` counts calls that the rate limiter admitted, `maybe` those in flight or with an unknown outcome.
 * `refusedAt` is their lowest sum at any rejection.
 */
type State = {
  allowed: number
  maybe: number
  refusedAt: number | undefined
  /**
   * For each call that also writes a key, whether the rate limiter admitted it. Calls without a response are omitted.
   */
  readonly answers: Map<string, boolean>
  readonly problems: string[]
}

const LIMIT = 60
const WINDOW_MS = 1e11

const limiterOf = (client: Client): RateLimiter =>
  client.rateLimiter('limit', { limit: LIMIT, windowMs: WINDOW_MS, kind: 'fixed' })

const effectsOf = (client: Client): View<string> => client.with({ codec: codecs.text, prefix: 'effects/' })

export const RATE_LIMIT: ScenarioTemplate<State> = {
  name: 'rate-limit',
  summary: 'clients compete under a rate limit: as many calls are admitted as it allows',
  begin: () => ({ allowed: 0, maybe: 0, refusedAt: undefined, answers: new Map(), problems: [] }),
  async act({ client, id, number }, state) {
    // Count the call as possibly admitted from its start: the server may order it before calls that complete earlier.
    state.maybe++
    try {
      const hasKey = number % 2 === 0
      const limiter = limiterOf(client)
      const { allowed } = await (hasKey
        ? limiter.takeWith('all', [effectsOf(client).op.put(id, '')])
        : limiter.take('all'))
      if (hasKey) state.answers.set(id, allowed)
      state.maybe--
      if (allowed) state.allowed++
      else state.refusedAt = Math.min(state.refusedAt ?? LIMIT, state.allowed + state.maybe)
    } catch (error) {
      if (!isUnknownOutcome(error)) state.maybe--
      throw error
    }
  },
  async settle(client, state) {
    const effects = new Set((await effectsOf(client).scan().all()).map(({ key }) => key))
    for (const [id, allowed] of state.answers)
      if (effects.has(id) !== allowed)
        state.problems.push(
          `limit-effect: call ${id} was ${allowed ? 'admitted, but its key is missing' : 'refused, and its key exists'}`,
        )
    for (;;) {
      const { allowed } = await limiterOf(client).take('all')
      if (!allowed) return
      state.allowed++
    }
  },
  check: ({ allowed, maybe, refusedAt, problems }) => [
    ...problems,
    ...(allowed > LIMIT ? [`limit-over: ${allowed} calls were admitted, and ${LIMIT} are allowed`] : []),
    ...(allowed + maybe < LIMIT
      ? [`limit-under: only ${allowed} calls were admitted, and ${maybe} may have been`]
      : []),
    ...(refusedAt !== undefined && refusedAt < LIMIT
      ? [`limit-early: a call was refused when at most ${refusedAt} had been admitted`]
      : []),
  ],
}
