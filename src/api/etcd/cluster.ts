/**
 * etcdserverpb.Cluster: MemberList, MemberAdd, MemberRemove, MemberUpdate and MemberPromote. Any member accepts them,
 * and forwards changes to the leader.
 */
import { err, excerpt, failure, memberId, ok, utf8, type Result } from '../../platform/base/index.ts'
import type { Call, UnaryHandler } from '../listener/index.ts'
import type { MemberChangeRequest, Requests } from '../../cluster/member/index.ts'
import {
  MEMBER_ADD_REQUEST,
  MEMBER_ID_REQUEST,
  MEMBER_LIST_REQUEST,
  MEMBER_UPDATE_REQUEST,
  MEMBER_LIST_RESPONSE,
} from '../../protocol/etcd/index.ts'
import { MAX_MEMBER_NAME_BYTES, MAX_MEMBER_URL_BYTES, MAX_MEMBER_URLS } from '../../protocol/wire/index.ts'
import { respondWith, rejectCall, sessionOf } from './call.ts'

export function clusterHandlers(requests: Requests): ReadonlyMap<string, UnaryHandler> {
  const memberList: UnaryHandler = (bytes, call) => {
    const request = MEMBER_LIST_REQUEST.decode(bytes)
    if (!request.ok) return rejectCall(call, request.error)
    // etcd 3.4 clients do not set `linearizable` on MemberList, so they get this server's local member list, even
    // without a leader.
    return requests.members(request.value.linearizable === true, call.deadlineMs, (result) => {
      if (!result.ok) return respondWith(requests, call, result)
      const listed = result.value.members.filter(({ isData }) => isData !== true || request.value.all === true)
      const members = request.value.withInstances === true ? listed.map(result.value.withInstance) : listed
      // As in etcd, the MemberList response header has revision 0, because the membership is not part of the key-value
      // store.
      respondWith(requests, call, { ok: true, value: { body: MEMBER_LIST_RESPONSE.encode({ members }), revision: 0 } })
    })
  }

  const changing =
    <T>(
      decode: (bytes: Uint8Array) => Result<T>,
      changeOf: (request: T) => Result<MemberChangeRequest>,
    ): UnaryHandler =>
    (bytes, call) => {
      const request = decode(bytes)
      if (!request.ok) return rejectCall(call, request.error)
      const memberChange = changeOf(request.value)
      if (!memberChange.ok) return rejectCall(call, memberChange.error)
      change(memberChange.value, call)
    }

  const change = (memberChange: MemberChangeRequest, call: Call): void => {
    const session = sessionOf(call)
    if (!session.ok) return rejectCall(call, session.error)
    requests.changeMembers(memberChange, session.value, call.deadlineMs, (result) =>
      respondWith(requests, call, result),
    )
  }

  return new Map<string, UnaryHandler>([
    ['/etcdserverpb.Cluster/MemberList', memberList],
    [
      '/etcdserverpb.Cluster/MemberAdd',
      changing(MEMBER_ADD_REQUEST.decode, ({ peerUrls, isLearner, replaces = 0n, isJoin = false, name = '' }) => {
        const urls = validateUrls(peerUrls)
        if (!urls.ok) return urls
        if (isLearner && replaces !== 0n)
          return err(failure('invalid-request', 'a permanent learner cannot replace a member'))
        if (utf8(name).length > MAX_MEMBER_NAME_BYTES)
          return err(
            failure(
              'invalid-request',
              `the member name ${excerpt(name)} is longer than ${MAX_MEMBER_NAME_BYTES} bytes`,
            ),
          )
        const replaced = replaces === 0n ? undefined : memberId(replaces)
        return ok({ type: 'add', peerUrls: urls.value, isLearner, replaces: replaced, isJoin, name })
      }),
    ],
    ['/etcdserverpb.Cluster/MemberRemove', changing(MEMBER_ID_REQUEST.decode, ({ id }) => byId('remove', id))],
    ['/etcdserverpb.Cluster/MemberPromote', changing(MEMBER_ID_REQUEST.decode, ({ id }) => byId('promote', id))],
    [
      '/etcdserverpb.Cluster/MemberUpdate',
      changing(MEMBER_UPDATE_REQUEST.decode, ({ id, peerUrls }) => {
        const urls = validateUrls(peerUrls)
        if (!urls.ok) return urls
        if (id === 0n) return err(NO_MEMBER_ZERO)
        return ok({ type: 'update', id: memberId(id), peerUrls: urls.value })
      }),
    ],
  ])
}

const NO_MEMBER_ZERO = failure('member-not-found', 'the request needs a member id, and 0 is not a valid one')

function byId(type: 'remove' | 'promote', id: bigint): Result<MemberChangeRequest> {
  return id === 0n ? err(NO_MEMBER_ZERO) : ok({ type, id: memberId(id) })
}

/** Validates and sorts URLs like etcd's `types.NewURLs`: http or https, host and port, no path. */
function validateUrls(urls: readonly string[]): Result<readonly string[]> {
  const isValid = (url: string): boolean =>
    utf8(url).length <= MAX_MEMBER_URL_BYTES && /^https?:\/\/(?:\[[0-9a-fA-F:.]+\]|[^:[\]/?#@\s]+):\d{1,5}$/.test(url)
  if (urls.length > 0 && urls.length <= MAX_MEMBER_URLS && urls.every(isValid)) return ok([...urls].sort())
  return err(
    failure(
      'invalid-request',
      `a member needs one to ${MAX_MEMBER_URLS} URLs of the form http://HOST:PORT, not ${excerpt(urls.join(','))}`,
      {
        etcd: 'ErrMemberBadURLs',
      },
    ),
  )
}
