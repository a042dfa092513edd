/**
 * Push and pull over HTTP with JSON, which works in every browser and proxy. Streams are newline-delimited. 64-bit
 * integers are strings, and zero or empty fields are omitted.
 *
 * A proxy or middleware may answer in the server's place, with any status and body. So a response counts only if it has
 * the fields that a server always sends, and anything else is a failure to retry.
 */
import { toBase64, utf8 } from '../../platform/base/index.ts'
import { joinKey, splitKey } from './keys.ts'
import { nameOf } from './cache.ts'
import type { EntryUpdate, PullUpdate, PushResponse, PushRequest, Remote, WriteDot } from './types.ts'

/** Sends a request and reports each line of the response. Returns a function that aborts it. */
export type RequestLines = (
  request: {
    readonly url: string
    readonly token: string
    readonly body: string
  },
  handlers: {
    readonly onLine: (line: string) => void
    /** Called when the request completes. `status` is the HTTP status, or undefined if the response was incomplete. */
    readonly onEnd: (status: number | undefined, why: string) => void
  },
) => () => void

export type HttpRemoteOptions = {
  /** The space's URL, such as `https://example.org/skein/notes`. */
  readonly url: string
  readonly person: string
  readonly ask: RequestLines
  /** Supplies the offline client's auth token. `isRefused` is true if the previous token may be invalid. */
  readonly token: (isRefused: boolean, done: (token: string | undefined, why?: string) => void) => void
}

const OK = 200
/** Statuses with which a server, or middleware in front of it, rejects a token. */
const TOKEN_REJECTIONS: readonly (number | undefined)[] = [401, 403]
const FOREIGN_RESPONSE = 'the response is not from a Skein server'

type CallHandlers = {
  /** Returns whether the line is a server's regular response. */
  readonly onLine: (line: string) => boolean
  readonly onEnd: (why: string, status?: number) => void
}

export function createHttpRemote({ url, person, ask, token }: HttpRemoteOptions): Remote {
  let isRefused = false
  /** The last token that a server accepted. Any other may be an error page, which no server ever gets to reject. */
  let provenToken: string | undefined

  const open = (call: 'push' | 'pull', body: object, { onLine, onEnd }: CallHandlers): (() => void) => {
    let cancel: (() => void) | undefined
    let isFinished = false
    token(isRefused, (fresh, why = '') => {
      if (isFinished) return undefined
      if (fresh === undefined) return onEnd(`the token function gave no token${why === '' ? '' : `: ${why}`}`)
      isRefused = false
      let isProven = fresh === provenToken
      cancel = ask(
        {
          url: `${url.replace(/\/$/, '')}/${call}`,
          token: fresh,
          body: JSON.stringify({ person, ...body }),
        },
        {
          onLine(line) {
            if (line.trim() === '' || !onLine(line) || isProven) return
            isProven = true
            provenToken = fresh
          },
          onEnd(status, why) {
            if (!isProven || TOKEN_REJECTIONS.includes(status)) isRefused = true
            onEnd(status === undefined || status === OK ? why : `${status}: ${why}`, status)
          },
        },
      )
      return undefined
    })
    return () => {
      isFinished = true
      cancel?.()
    }
  }

  return {
    pull({ keep, seen }, onUpdate, ended) {
      let isFinished = false
      const onEnd = (why: string): void => {
        if (isFinished) return
        isFinished = true
        stop()
        ended(why)
      }
      const onLine = (line: string): boolean => {
        const { result, error }: PullLine = parse(line) ?? {}
        // An update without its generation would pass for that of a recreated space.
        if (typeof result?.life === 'string') {
          onUpdate(decodeUpdate(result))
          return true
        }
        // Refresh the auth token after a pull error: it may have expired, or grant less than a new one would.
        isRefused = true
        onEnd(typeof error?.message === 'string' ? error.message : FOREIGN_RESPONSE)
        return false
      }
      const stop = open('pull', { prefixes: keep.map((prefix) => toBase64(utf8(prefix))), seen }, { onLine, onEnd })
      return () => {
        isFinished = true
        stop()
      }
    },
    push(request, done) {
      let response: PushResponse | undefined
      return open('push', encodePush(request), {
        onLine(line) {
          response = decodePushResponse(parse(line) ?? {}, request)
          return response !== undefined
        },
        onEnd(why, status) {
          if (status === OK) done(response ?? { type: 'failed', why: FOREIGN_RESPONSE })
          else done({ type: 'failed', why })
        },
      })
    },
  }
}

function parse(text: string): object | undefined {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null ? value : undefined
  } catch {
    return undefined
  }
}

type NameJson = { readonly run?: string; readonly number?: string }
type EntryJson = {
  readonly type?: string
  readonly name?: string
  readonly map?: string
  readonly element?: string
  readonly values?: readonly (NameJson & {
    readonly value?: string
    readonly time_ms?: string
    readonly sum?: string
  })[]
}
type PullJson = {
  readonly life?: string
  readonly server?: string
  readonly door?: string
  readonly cells?: readonly EntryJson[]
  readonly seen?: readonly NameJson[]
  readonly reset?: boolean
  readonly whole?: boolean
}
type PullLine = { readonly result?: PullJson; readonly error?: { readonly message?: string } }
type PushJson = {
  readonly outcome?: string
  readonly results?: readonly (NameJson & { readonly refusal?: string })[]
  readonly known?: string
  readonly whole?: boolean
  readonly lacking?: readonly NameJson[]
  readonly alone?: boolean
}

const writeName = ({ run = '0', number = '0' }: NameJson): WriteDot => ({ run, number: Number(number) })

function decodeUpdate({ life = '0', server = '0', door = '0', cells = [], seen = [], ...flags }: PullJson): PullUpdate {
  const { reset = false, whole = false } = flags
  return { life, server, door, cells: cells.map(decodeEntry), seen: seen.map(writeName), reset, whole }
}

function decodeEntry({ type = 'REGISTER', name = '', map = '', element = '', values = [] }: EntryJson): EntryUpdate {
  return {
    cell: joinKey({ type, name, map, element }),
    values: values.map((item) => ({
      name: nameOf(writeName(item)),
      value: item.value ?? '',
      timeMs: Number(item.time_ms ?? 0),
      sum: BigInt(item.sum ?? 0),
    })),
  }
}

function encodePush({ life, server, door, attempt, device, number, writes }: PushRequest): object {
  return {
    life,
    server,
    door,
    attempt,
    device,
    number,
    writes: writes.map(({ cell, kind, value, amount, timeMs, seen, own }) => {
      const { type, name, map, element } = splitKey(cell)
      const action = kind === 'remove' ? 'REMOVE' : 'PUT'
      return { type, name, map, action, value: element === '' ? value : element, amount, time_ms: timeMs, seen, own }
    }),
  }
}

/** Whether a response has a result for each write. That of a durability probe has those of the last batch. */
function hasAllResults({ results }: PushJson, { writes }: PushRequest): boolean {
  if (!Array.isArray(results) || results.length === 0) return false
  if (writes.length > 0 && results.length !== writes.length) return false
  return results.every((result: unknown, index) => {
    if (typeof result !== 'object' || result === null) return false
    if ('run' in result || 'refusal' in result) return true
    // Only a removal or an increment can have no effect.
    return writes[index]?.kind !== 'put' && Object.keys(result).length === 0
  })
}

function decodePushResponse(parsed: PushJson, request: PushRequest): PushResponse | undefined {
  switch (parsed.outcome ?? 'TAKEN') {
    case 'TAKEN':
      if (!hasAllResults(parsed, request)) return undefined
      return {
        type: 'taken',
        results: (parsed.results ?? []).map(({ refusal, ...name }) => ({
          name: name.run === undefined ? undefined : nameOf(writeName(name)),
          refusal,
        })),
        isAlone: parsed.alone ?? false,
      }
    case 'BEHIND':
      return {
        type: 'behind',
        known: Number(parsed.known ?? 0),
        isWhole: parsed.whole ?? false,
        lacking: (parsed.lacking ?? []).map((name) => nameOf(writeName(name))),
      }
    case 'COPIED':
      return { type: 'copied' }
    case 'OTHER_LIFE':
      return { type: 'other-life' }
    default:
      return undefined
  }
}
