/**
 * Model check of S3 versioning: a single client per key puts, deletes, removes versions and undeletes, so responses
 * determine the version history, and every listing is compared with it. After an unknown outcome the client moves on to
 * new keys.
 */
import type { Client } from '../../client/index.ts'
import { nameOf, type SendS3 } from './s3-retries.ts'
import { type ClockAccuracy, SLACK_MS } from './s3-clock-accuracy.ts'
import type { SimS3Response } from './s3-client.ts'
import { contentOf } from './s3-register.ts'
import { type Listed, listVersions, shown } from './s3-versions.ts'
import type { OperationContext } from './scenario-template.ts'

/** S3's version id for objects written while versioning is off. */
const NULL = 'null'
const NAMES = ['a', 'a/b'] as const
const EVER_MS = 1e9

/**
 * An object version in the model. A delete marker has no ETag. `fromMs` and `toMs` are the start and completion of the
 * request that created it.
 */
export type ModelVersion = {
  readonly id: string
  readonly etag: string | undefined
  readonly fromMs: number
  readonly toMs: number
}
/** An object's versions, newest first. */
export type History = readonly ModelVersion[]

type Own = {
  readonly prefix: string
  /** Possible version histories per key; several after concurrent requests. */
  readonly files: Map<string, readonly History[]>
}

export interface VersionHistoryCheck {
  readonly problems: readonly string[]
  access(turn: OperationContext, ask: SendS3): Promise<void>
  /** Lists every tracked object's versions again and compares them with the model. */
  compareAll(ask: SendS3): Promise<void>
}

const isNull = ({ id }: ModelVersion): boolean => id === NULL
/**
 * Prepends a version to an object's version history. As in S3, a new null version replaces the previous null version.
 */
export const withNew = (history: History, version: ModelVersion): History => [
  version,
  ...(isNull(version) ? history.filter((one) => !isNull(one)) : history),
]

/**
 * Possible histories after an undelete, depending on when the latest data version was deleted. `earliest` and `latest`
 * bound the cutoff time that the server used.
 */
export function afterUndelete(history: History, [earliest, latest]: readonly [number, number]): readonly History[] {
  const at = history.findIndex(({ etag }) => etag !== undefined)
  const deletion = history[at - 1]
  if (deletion === undefined || deletion.toMs < earliest) return [history]
  return deletion.fromMs > latest ? [history.slice(at)] : [history, history.slice(at)]
}

const isSame = (history: History, listed: readonly Listed[]): boolean =>
  history.length === listed.length &&
  history.every(({ id, etag }, at) => id === listed[at]?.id && etag === listed[at].etag)

export function createVersionHistoryCheck(time: ClockAccuracy): VersionHistoryCheck {
  const problems: string[] = []
  const clients = new Map<string, Own>()
  let begun = 0
  /** Whether bucket versioning was ever enabled. After that it can only be suspended, never turned off. */
  let hasKept = false

  const ownOf = (turn: OperationContext): Own => {
    const name = nameOf(turn)
    const own = clients.get(name) ?? { prefix: `past/${name}/${++begun}/`, files: new Map() }
    clients.set(name, own)
    return own
  }

  const compare = async ({ prefix, files }: Own, ask: SendS3): Promise<void> => {
    const listed = await listVersions(prefix, ask)
    if (listed === undefined) return
    for (const name of NAMES) {
      const path = prefix + name
      const found = listed.filter((one) => one.path === path)
      const possible = files.get(name) ?? [[]]
      const left = possible.filter((history) => isSame(history, found))
      files.set(name, left)
      if (left.length === 0)
        problems.push(`version-history: ${path} has ${shown(found)}, and not ${possible.map(shown).join(' or ')}`)
      if (found.some(({ isLatest }, at) => isLatest !== (at === 0)))
        problems.push(`version-history: another version of ${path} than the first is the latest`)
      if (found.some(({ modified }, at) => at > 0 && modified >= (found[at - 1]?.modified ?? '')))
        problems.push(`version-times: two versions of ${path} have the same time, or a newer one has an older time`)
    }
  }

  const change = ({ files }: Own, name: string, by: (history: History) => readonly History[]): void =>
    void files.set(name, (files.get(name) ?? [[]]).flatMap(by))

  /** Sends a PUT or DELETE and returns its effect on the version history. */
  const send = async (turn: OperationContext, path: string, method: 'PUT' | 'DELETE', ask: SendS3) => {
    const fromMs = turn.passedMs()
    const answer = await ask({ method, path, ...(method === 'PUT' && { body: contentOf(turn.id) }) })
    if (answer.status >= 300) return (history: History) => [history]
    const id = answer.fields.get('x-amz-version-id')
    hasKept ||= id !== undefined
    const version = { id: id ?? NULL, etag: answer.fields.get('etag'), fromMs, toMs: turn.passedMs() }
    return (history: History): readonly History[] => {
      if (method === 'DELETE' && id === undefined) return [history.filter((one) => !isNull(one))]
      const made = withNew(history, version)
      // An earlier attempt of this DELETE, whose response was lost, may have removed the object before versioning was
      // enabled.
      const isFirst = method === 'DELETE' && history.length > 0 && history.every(isNull)
      return isFirst ? [made, [version]] : [made]
    }
  }

  const remove = async (own: Own, name: string, some: History, ask: SendS3): Promise<void> => {
    const path = own.prefix + name
    const answers: readonly SimS3Response[] = await Promise.all(
      some.map(async ({ id }) => ask({ method: 'DELETE', path: `${path}?versionId=${id}` })),
    )
    const gone = new Set(some.flatMap(({ id }, at) => (answers[at]?.status === 204 ? [id] : [])))
    return change(own, name, (history) => [history.filter(({ id }) => !gone.has(id))])
  }

  const undelete = async (turn: OperationContext, client: Client, { prefix }: Own) => {
    const withinMs = turn.fraction(6) < 0.5 ? EVER_MS : turn.fraction(7) * 4_000
    const fromMs = turn.passedMs()
    await client.buckets.undelete('photos', withinMs, { prefix })
    const isKnown = time.isRight() || withinMs === EVER_MS
    const since = isKnown
      ? ([fromMs - withinMs - SLACK_MS, turn.passedMs() - withinMs + SLACK_MS] as const)
      : ([Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY] as const)
    return (history: History): readonly History[] => afterUndelete(history, since)
  }

  const act = async (turn: OperationContext, own: Own, ask: SendS3): Promise<void> => {
    const name = NAMES[turn.integer(2, NAMES.length)] ?? 'a'
    const path = own.prefix + name
    const [history = []] = own.files.get(name) ?? []
    const which = turn.fraction(3)
    if (which < 0.15 && history.length > 0) {
      const one = history[turn.integer(4, history.length)]
      return remove(own, name, one === undefined ? [] : [one], ask)
    }
    if (which < 0.3) return remove(own, name, history.slice(0, 2), ask)
    if (which < 0.5 && hasKept) {
      if (history[0]?.etag !== undefined) change(own, name, await send(turn, path, 'DELETE', ask))
      const isAlone = turn.fraction(5) < 0.5
      const [back, written] = await Promise.all([
        undelete(turn, turn.client, own),
        isAlone ? undefined : send(turn, path, 'PUT', ask),
      ])
      for (const other of NAMES)
        if (other !== name || written === undefined) change(own, other, back)
        else change(own, name, (one) => [...back(one).flatMap(written), ...written(one).flatMap(back)])
      return undefined
    }
    return change(own, name, await send(turn, path, which < 0.65 ? 'DELETE' : 'PUT', ask))
  }

  return {
    problems,
    async access(turn, ask) {
      const own = ownOf(turn)
      try {
        await act(turn, own, ask)
        await compare(own, ask)
      } catch (error) {
        // The failed request's outcome is unknown, so this client abandons its object keys and starts on new ones.
        clients.delete(nameOf(turn))
        throw error
      }
    },
    async compareAll(ask) {
      for (const own of clients.values()) await compare(own, ask)
    },
  }
}
