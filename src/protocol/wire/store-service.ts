/** Skein's extensions to the etcd API. etcd itself returns `unimplemented` for them. */
import { bytesField, message, optional, uint64Field, type MessageCodec } from '../etcd/index.ts'

/** Like Txn, but the TxnRequest and TxnResponse may also contain Skein's own operations. */
export const DO_PATH = '/skein.v1.Store/Do'

/** Raises the cluster feature level once all servers are upgraded. The request is empty. */
export const FINISH_UPGRADE_PATH = '/skein.v1.Server/FinishUpgrade'

/** The highest level that the responding server knows, and that the cluster now has. A server of 0.11.0 leaves it 0. */
type FinishUpgradeResponse = { readonly level: number }
export const FINISH_UPGRADE_RESPONSE: MessageCodec<FinishUpgradeResponse> = message('FinishUpgradeResponse', {
  level: uint64Field(1),
})

/** Ends the backfill of the server that receives it. The request is its member id, and the response is empty. */
export const RELEASE_PATH = '/skein.v1.Server/Release'

/** Sets the number of voters in the home group. The response is empty. */
export const SET_VOTERS_PATH = '/skein.v1.Server/SetVoters'

type SetVotersRequest = { readonly count: number }
export const SET_VOTERS_REQUEST: MessageCodec<SetVotersRequest> = message('SetVotersRequest', { count: uint64Field(1) })

/** Long poll that returns when a queue may have a job. A stream with one request and one empty response. */
export const AWAIT_JOB_PATH = '/skein.v1.Store/AwaitJob'

type AwaitJobRequest = {
  readonly queue: Uint8Array
  /** How many more packed jobs the worker will prefetch, for which no other worker needs to be woken. */
  readonly spare?: number
}
export const AWAIT_JOB_REQUEST: MessageCodec<AwaitJobRequest> = message('AwaitJobRequest', {
  queue: bytesField(1),
  spare: optional(uint64Field(2)),
})
