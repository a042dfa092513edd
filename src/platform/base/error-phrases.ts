/**
 * The parts of error messages that a program reads, where one code has several causes. The writer and the reader both
 * take them from here. Released servers, clients and log files have the same words, so **never reword one**. A new
 * decision gets an error code instead.
 */
export const PHRASE = {
  unknownField: 'which this version does not know',
  unknownAction: 'there is no action',
  newCluster: 'a new cluster uses',
  nameExists: 'name already exists',
  keyTooLong: 'the key has',
  missingKey: 'the key does not exist',
  etcdMissingKey: 'key not found',
  tooManyOperations: 'too many operations',
  operationListTooLong: 'operations in one list',
  /** It follows the revision. */
  revisionRequested: 'was asked for',
  watchTooLong: 'the watched names have',
  replicaFull: 'the replica on this server has',
  objectQuota: 'object metadata has reached its quota',
  diskReserve: 'but for a reserve for deletes',
  metadataDiskFull: 'A server’s disk is full',
  blobDiskFull: 'The disk has no space for this',
  noSpacePermission: 'has no permission on the space',
  badSpaceName: 'is no name of a space',
  hasOwnUsers: 'is strong, and has users',
  ownerOnly: 'a server without users serves only its owner',
  noReplicaReachable: 'no server with a replica of the space',
  notInShards: 'has keys, transactions and watches only',
  otherInstance: 'has another instance id',
  ownOtherInstance: 'this server has another instance id',
  untrustedClient: 'the client',
  leaseEnded: 'has expired or was revoked',
  connectionEnded: 'ended the connection',
  nothingListens: 'nothing listens there',
  dialTimeout: 'no answer within',
  callTimeout: 'did not answer in time',
  silent: 'does not answer',
  keyMismatch: 'the key is not the private key of the certificate',
  noBucket: 'The bucket does not exist.',
  noObject: 'The object does not exist.',
  noObjectStorage: 'This cluster has no access keys yet.',
  noGrant: 'The user of this access key may not',
  objectDamaged: 'is damaged or missing on every replica',
  presignExpired: 'Request has expired',
  overwritten: 'has been overwritten',
} as const

/** Matches the error for a key over the size limit. */
export const KEY_TOO_LONG: RegExp = /* @__PURE__ */ new RegExp(`${PHRASE.keyTooLong} \\d+ bytes`)
