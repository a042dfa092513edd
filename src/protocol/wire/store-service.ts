/** Skein's extensions to the etcd API. etcd itself returns `unimplemented` for them. */
import { EMPTY } from '../../platform/base/index.ts'
import { bytesField, message, uint64Field, type MessageCodec } from '../etcd/index.ts'

/** Like Txn, but the TxnRequest and TxnResponse may also contain Skein's own operations. */
export const DO_PATH = '/skein.v1.Store/Do'

/** Raises the cluster feature level once all servers are upgraded. Request and response are empty. */
export const FINISH_UPGRADE_PATH = '/skein.v1.Server/FinishUpgrade'

/** Sets the number of voters in the home group. The response is empty. */
export const SET_VOTERS_PATH = '/skein.v1.Server/SetVoters'

type SetVotersRequest = { readonly count: number }
const SET_VOTERS_REQUEST: MessageCodec<SetVotersRequest> = message<SetVotersRequest>(
  'SetVotersRequest',
  () => ({ count: 0 }),
  { count: uint64Field(1) },
)

export const decodeSetVotersRequest: MessageCodec<SetVotersRequest>['decode'] = SET_VOTERS_REQUEST.decode
export const encodeSetVotersRequest: MessageCodec<SetVotersRequest>['encode'] = SET_VOTERS_REQUEST.encode

/** Long poll that returns when a queue may have a job. A stream with one request and one empty response. */
export const AWAIT_JOB_PATH = '/skein.v1.Store/AwaitJob'

type AwaitJobRequest = {
  readonly queue: Uint8Array
  /** How many more packed jobs the worker will prefetch, for which no other worker needs to be woken. */
  readonly spare?: number
}
const AWAIT_JOB_REQUEST: MessageCodec<AwaitJobRequest> = message<AwaitJobRequest>(
  'AwaitJobRequest',
  () => ({ queue: EMPTY }),
  { queue: bytesField(1), spare: uint64Field(2) },
)

export const decodeAwaitJobRequest: MessageCodec<AwaitJobRequest>['decode'] = AWAIT_JOB_REQUEST.decode
export const encodeAwaitJobRequest: MessageCodec<AwaitJobRequest>['encode'] = AWAIT_JOB_REQUEST.encode
