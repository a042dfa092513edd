/** The text of an HTTP header's value, which is a string of bytes in Latin-1. */
import { fromBase64, toBase64 } from './base64.ts'
import { fromLatin1, latin1, strictText, utf8 } from './bytes.ts'

const ENCODED_WORD = /=\?(utf-8|us-ascii|iso-8859-1)\?([bq])\?([!->@-~]*)\?=(?:[ \t]+(?==\?))?/gi

/** Some clients send UTF-8, and others Latin-1, which is hardly ever valid UTF-8. */
export const headerText = (value: string): string => strictText(fromLatin1(value)) ?? value

/** Also decodes the encoded words of RFC 2047, in which S3 has user metadata that is not ASCII. */
export const metadataText = (value: string): string => headerText(value.replaceAll(ENCODED_WORD, wordBytes))

function wordBytes(word: string, charset: string, encoding: string, content: string): string {
  const bytes = encoding.toLowerCase() === 'b' ? fromBase64(content) : fromLatin1(fromQ(content))
  if (bytes === undefined) return word
  return latin1(charset.startsWith('iso') || charset.startsWith('ISO') ? utf8(latin1(bytes)) : bytes)
}

const fromQ = (content: string): string =>
  content.replaceAll('_', ' ').replaceAll(/=([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(parseInt(hex, 16)))

export const encodedWord = (text: string): string => `=?UTF-8?B?${toBase64(utf8(text))}?=`

export const decodeHeader = (name: string, value: string): string =>
  name.startsWith('x-amz-meta-') ? metadataText(value) : headerText(value)
