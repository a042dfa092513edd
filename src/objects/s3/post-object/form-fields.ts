/** Translates the fields of a POST upload into a PutObject request, and its result into the response that they ask for. */
import { fromLatin1, ok, type Result } from '../../../platform/base/index.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { checkSupported } from '../header-support.ts'
import { METADATA_TOO_LARGE } from '../objects.ts'
import { percentEncoded } from '../percent-encoding.ts'
import { decodeKey, isHeader, keyOf, type S3Request } from '../request.ts'
import { emptyResponse, headersToStore, xmlResponse, type HeaderList, type S3Response } from '../response.ts'
import { MAX_FORM_BYTES, type Form } from './form-parser.ts'

export type FormFields = Form['fields']

/** Returns the fields that the policy applies to: with `${filename}` replaced, and with the bucket of the URL. */
export function effectiveFields({ fields, filename }: Form, bucket: string): Result<FormFields, S3Error> {
  if ((fields.get('bucket') ?? bucket) !== bucket)
    return s3Error('AccessDenied', `The form field bucket does not match the bucket in the URL, ${bucket}.`)
  // Some browsers send the file's whole path.
  const name = filename.slice(Math.max(filename.lastIndexOf('/'), filename.lastIndexOf('\\')) + 1)
  const pieces = Array.from(fields, ([field, value]) => [field, value.split(/\$\{filename\}/)] as const)
  const addedBytes = pieces.reduce((sum, [, around]) => sum + (around.length - 1) * name.length, 0)
  if (addedBytes > MAX_FORM_BYTES)
    return s3Error('InvalidArgument', 'The form fields are too large once the file name is substituted into them.')
  const replaced = pieces.map(([field, around]) => [field, around.join(name)] as const)
  return ok(new Map([...replaced, ['bucket', bucket]]))
}

/** The fields that mean what the PutObject header of the same name means. */
const HEADER_FIELDS = /^(?:cache-control|content-(?:disposition|encoding|language|md5|type)|expires|x-amz-.+)$/

/** Adds the form's key and headers to a request. The POST's own headers are dropped, because no policy covers them. */
export function asPutObject(req: S3Request, form: FormFields): Result<S3Request, S3Error> {
  const key = keyOf(percentEncoded(fromLatin1(form.get('key') ?? '')))
  if (!key.ok) return key
  if (key.value === '') return s3Error('InvalidArgument', 'The form needs a field key before its file.')
  const fields = new Map<string, string>()
  for (const [field, value] of form) {
    const name = field === 'acl' || field === 'tagging' ? `x-amz-${field}` : field
    if (!HEADER_FIELDS.test(name)) continue
    if (!isHeader(name, value))
      return s3Error('InvalidArgument', 'A form field has characters that are not allowed in an HTTP header.')
    // `trim` would also remove the byte 0xa0, which may be the end of a UTF-8 character.
    fields.set(name, /[^ \t](?:.*[^ \t])?/.exec(value)?.[0] ?? '')
  }
  const put = { ...req, key: key.value, fields, parameters: new Map<string, string>() }
  const supported = checkSupported(put)
  if (!supported.ok) return supported
  return headersToStore(put) === undefined ? METADATA_TOO_LARGE : ok(put)
}

/** Builds the response to a form whose object is stored. `stored` are the headers of PutObject's response. */
export function successResponse(
  { origin, path, bucket, key }: S3Request,
  form: FormFields,
  stored: HeaderList,
): S3Response {
  const etag = stored.find(([name]) => name === 'etag')?.[1] ?? ''
  const redirect = form.get('success_action_redirect') ?? form.get('redirect') ?? ''
  // As in S3, an invalid URL is ignored.
  const [, url, fragment = ''] = /^(https?:\/\/[!"$-~]+)(#[!-~]*)?$/i.exec(escapeUrl(redirect)) ?? []
  if (url !== undefined) {
    const query = `bucket=${bucket}&key=${percentEncoded(fromLatin1(key))}&etag=${percentEncoded(fromLatin1(etag))}`
    return emptyResponse(303, [...stored, ['location', `${url}${url.includes('?') ? '&' : '?'}${query}${fragment}`]])
  }
  const location = `${origin}${path.replace(/\/$/, '')}/${percentEncoded(fromLatin1(key), true)}`
  const fields: HeaderList = [...stored, ['location', location]]
  const status = form.get('success_action_status')
  if (status !== '201') return emptyResponse(status === '200' ? 200 : 204, fields)
  const result = xmlResponse('PostResponse', [
    ['Location', location],
    ['Bucket', bucket],
    ['Key', decodeKey(key)],
    ['ETag', etag],
  ])
  return { ...result, status: 201, fields }
}

const escapeUrl = (url: string): string =>
  url.replaceAll(/[ \u0080-\u00ff]/g, (byte) => percentEncoded(fromLatin1(byte)))
