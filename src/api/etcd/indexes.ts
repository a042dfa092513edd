/** skein.v1.Store's calls for secondary indexes: QueryIndex, ListIndexes and ChangeIndex. */
import type { Requests } from '../../cluster/member/index.ts'
import { failure } from '../../platform/base/index.ts'
import { INDEX_COMMAND, INDEX_PATHS, INDEX_REQUEST, indexedKeys, isPlainDefinition } from '../../protocol/wire/index.ts'
import type { UnaryHandler } from '../listener/index.ts'
import { rejectCall, respondWith, sessionOf, withFeature } from './call.ts'
import { readOf } from './range.ts'

export function indexHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const reading =
    (indexCall: 'query' | 'list'): UnaryHandler =>
    (bytes, call) => {
      const decoded = INDEX_REQUEST.decode(bytes)
      if (!decoded.ok) return rejectCall(call, decoded.error)
      const request = { ...decoded.value, ...indexedKeys(decoded.value.prefix), indexCall }
      return requests.read(readOf(call, request, false), (result) => respondWith(requests, call, result))
    }

  const change: UnaryHandler = (bytes, call) => {
    const command = INDEX_COMMAND.decode(bytes)
    if (!command.ok) return rejectCall(call, command.error)
    if (command.value.type === 'step' || command.value.type === 'upgrade')
      return rejectCall(call, failure('invalid-request', 'only the leader proposes the steps of a build'))
    if (!isPlainDefinition(command.value.definition) && !requests.hasFeature('totalIndexes'))
      return withFeature(requests, 'totalIndexes', call, () => change(bytes, call))
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    const write = { kind: 'index', caller: call, bytes, session: session.value, deadlineMs: call.deadlineMs } as const
    return requests.write(write, (result) => respondWith(requests, call, result))
  }

  const gated =
    (handler: UnaryHandler): UnaryHandler =>
    (bytes, call) =>
      requests.hasFeature('indexes')
        ? handler(bytes, call)
        : withFeature(requests, 'indexes', call, () => handler(bytes, call))

  return new Map([
    [INDEX_PATHS.query, gated(reading('query'))],
    [INDEX_PATHS.list, gated(reading('list'))],
    [INDEX_PATHS.change, gated(change)],
  ])
}
