/** Mutants in public reads and POST uploads. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const POLICY_TESTS = 'src/objects/s3/public/bucket-policy.test.ts'
const FORMS = 'src/objects/s3/post-object'
const BROKEN_POLICY = {
  file: `${FORMS}/form-upload.test.ts`,
  name: 'a form that breaks its policy is rejected, and leaves nothing',
}

export const PUBLIC_ACCESS_MUTANTS: readonly Mutant[] = [
  {
    name: 'public-prefix-ignored',
    bug: 'one public prefix makes the whole bucket public',
    edits: [{ file: 'src/objects/s3/guard.ts', text: 'key.startsWith(latin1(utf8(prefix)))', replacement: 'true' }],
    scenario: 'objects',
    check: 'public',
    seeds: 10,
  },
  {
    name: 'public-form-size-unchecked',
    bug: 'a form may exceed the content-length-range of its policy',
    edits: [{ file: 'src/objects/s3/post-object/form-upload.ts', text: 'sizeBytes > maxBytes', replacement: 'false' }],
    scenario: 'objects',
    check: 'public',
    seeds: 10,
  },
  {
    name: 'public-form-signature-unchecked',
    bug: 'a form may replace its signed policy',
    edits: [
      {
        file: 'src/objects/s3/sigv4.ts',
        text: 'constantTimeEqual(signature, sign(key, [policy]))',
        replacement: 'signature.length > 0',
      },
    ],
    test: BROKEN_POLICY,
  },
  {
    name: 'public-form-never-expires',
    bug: 'a form is accepted after its policy has expired',
    edits: [{ file: `${FORMS}/form-upload.ts`, text: 'nowMs > policy.value.expiresMs', replacement: 'false' }],
    test: BROKEN_POLICY,
  },
  {
    name: 'public-form-leaves-prefix',
    bug: 'a form may write outside the key prefix of its policy',
    edits: [
      {
        file: `${FORMS}/post-policy.ts`,
        text: 'item.startsWith(value)',
        replacement: "field === 'key' || item.startsWith(value)",
      },
    ],
    test: BROKEN_POLICY,
  },
  {
    name: 'public-form-adds-fields',
    bug: 'a form may have fields that its policy does not cover',
    edits: [{ file: `${FORMS}/post-policy.ts`, text: 'extra.length === 0', replacement: 'extra.length >= 0' }],
    test: BROKEN_POLICY,
  },
  {
    name: 'public-without-certificate',
    bug: 'an anonymous read bypasses mTLS',
    edits: [{ file: 'src/api/listener/untrusted-clients.ts', text: ', read: () => undefined', replacement: '' }],
    scenario: 'users',
    check: 'public',
    seeds: 10,
  },
  {
    name: 'public-by-any-user',
    bug: 'a user who is not root makes a prefix public',
    edits: [
      {
        file: 'src/api/etcd/authorization.ts',
        text: '  OBJECT_PATHS.listBuckets,\n',
        replacement: '  OBJECT_PATHS.listBuckets,\n  OBJECT_PATHS.makePublic,\n',
      },
    ],
    scenario: 'users',
    check: 'public',
    seeds: 10,
  },
  {
    name: 'public-change-lost',
    bug: 'making one prefix public undoes a concurrent change that made another private',
    edits: [{ file: 'src/objects/s3/public/bucket-policy.ts', text: ', unchanged(key, modRevision)', replacement: '' }],
    test: { file: POLICY_TESTS, name: 'a change of the policy does not undo a concurrent one' },
  },
  {
    name: 'public-policy-outlives-bucket',
    bug: 'a new bucket inherits the policy of a deleted one with its name',
    edits: [{ file: 'src/objects/s3/buckets.ts', text: 'policyKey, rulesKey', replacement: 'rulesKey' }],
    test: { file: POLICY_TESTS, name: 'a policy is returned as it was sent, and is deleted with its bucket' },
  },
]
