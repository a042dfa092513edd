/** Cluster membership calls: etcd's, with Skein's extensions. */
import type { Result } from '../platform/base/index.ts'
import {
  MEMBER_ADD_RESPONSE,
  MEMBER_LIST_RESPONSE,
  MEMBER_ADD_REQUEST,
  MEMBER_ID_REQUEST,
  MEMBER_LIST_REQUEST,
  MEMBER_UPDATE_REQUEST,
  type MemberAddRequest,
  type MemberAddResponse,
  type MemberListResponse,
  type MemberUpdateRequest,
} from '../protocol/etcd/index.ts'
import type { Call, CallOptions } from './rpc/index.ts'

/**
 * Cluster membership calls. Each change resolves with the new member list. Errors: `member-not-found`, `member-exists`,
 * `peer-url-exists`, `not-a-learner`, `learner-not-ready`, `too-many-learners`, `not-enough-started`,
 * `unhealthy-cluster`.
 */
export interface MemberCalls {
  /**
   * Lists the cluster's members, running or not, data servers included. The list is one server's local view: it needs no
   * quorum, and may be stale. Pass `linearizable: true` before you act on it.
   */
  memberList(options?: CallOptions & { readonly linearizable?: boolean }): Promise<MemberListResponse>
  /**
   * Adds a member with the given `peerUrls` (`http://HOST:PORT`). Skein promotes it to voter once it has caught up,
   * unless `isLearner` is true. With `replaces` (Skein only), it replaces that member.
   *
   * ```ts
   * const { member } = await client.memberAdd({ peerUrls: ['http://10.0.0.4:7702'] })
   * ```
   */
  memberAdd(
    request: Partial<MemberAddRequest> & Pick<MemberAddRequest, 'peerUrls'>,
    options?: CallOptions,
  ): Promise<MemberAddResponse>
  /** Removes a member. Its server stops, and cannot restart on its data directory. */
  memberRemove(id: bigint, options?: CallOptions): Promise<MemberListResponse>
  /** Changes a member's peer URLs. */
  memberUpdate(request: MemberUpdateRequest, options?: CallOptions): Promise<MemberListResponse>
  /** Promotes a learner that has caught up to a voter. */
  memberPromote(id: bigint, options?: CallOptions): Promise<MemberListResponse>
}

const PATH = '/etcdserverpb.Cluster'

export function createMemberCalls(call: Call): MemberCalls {
  const change = async <T>(
    method: string,
    message: Uint8Array,
    decode: (bytes: Uint8Array) => Result<T>,
    options: CallOptions | undefined,
  ): Promise<T> => call({ path: `${PATH}/${method}`, message, writes: true, decode }, options)
  return {
    memberList: (options) =>
      call(
        {
          path: `${PATH}/MemberList`,
          message: MEMBER_LIST_REQUEST.encode({
            all: true,
            ...(options?.linearizable === true && { linearizable: true }),
          }),
          writes: false,
          decode: MEMBER_LIST_RESPONSE.decode,
        },
        options,
      ),
    memberAdd: async (request, options) =>
      change(
        'MemberAdd',
        MEMBER_ADD_REQUEST.encode({ isLearner: false, ...request }),
        MEMBER_ADD_RESPONSE.decode,
        options,
      ),
    memberRemove: async (id, options) =>
      change('MemberRemove', MEMBER_ID_REQUEST.encode({ id }), MEMBER_LIST_RESPONSE.decode, options),
    memberUpdate: async (request, options) =>
      change('MemberUpdate', MEMBER_UPDATE_REQUEST.encode(request), MEMBER_LIST_RESPONSE.decode, options),
    memberPromote: async (id, options) =>
      change('MemberPromote', MEMBER_ID_REQUEST.encode({ id }), MEMBER_LIST_RESPONSE.decode, options),
  }
}
