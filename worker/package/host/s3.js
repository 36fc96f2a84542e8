// Archive storage in an S3 bucket. It needs only `fetch` and Web Crypto, so Node and Cloudflare
// share it. The methods are those of `Storage` in crates/copies/sidecar/src/archive/storage.rs.

const REQUEST_TIMEOUT_MS = 120_000;
/** The number of names after which a listing of objects may stop: `LIST_PAGE` of the sidecar. */
const LIST_PAGE = 1000;

/**
 * Marks an error as one after which the sidecar repeats the request.
 *
 * @param {Error} error
 */
const transient = (error) => Object.assign(error, { name: 'TransientError' });

/**
 * Says for each variable that AWS's tools obey, and `fetch` or this class not, what to do instead.
 *
 * @param {Record<string, string | undefined>} env
 */
export function unreadVariables(env) {
  const usesProxy = env.NODE_USE_ENV_PROXY === '1' || (env.no_proxy || env.NO_PROXY) === '*';
  const proxies = usesProxy ? [] : ['https_proxy', 'HTTPS_PROXY', 'http_proxy', 'HTTP_PROXY'];
  return [
    ['AWS_PROFILE', 'the keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY'],
    ...(env.NODE_EXTRA_CA_CERTS
      ? []
      : [['AWS_CA_BUNDLE', 'Node takes that file in NODE_EXTRA_CA_CERTS']]),
    ...proxies.map((name) => [name, 'Node 24 reads it with NODE_USE_ENV_PROXY=1']),
  ]
    .filter(([name]) => env[name])
    .map(([name, advice]) => `${name} is not read: ${advice}`);
}

/** @param {string} text */
const utf8 = (text) => new TextEncoder().encode(text);

/** @param {ArrayBuffer} bytes */
const hex = (bytes) =>
  Array.from(new Uint8Array(bytes), (byte) => byte.toString(16).padStart(2, '0')).join('');

/** @param {BufferSource} bytes */
const sha256 = async (bytes) => hex(await crypto.subtle.digest('SHA-256', bytes));

/** @param {BufferSource} secret @param {string} text */
async function hmac(secret, text) {
  const key = await crypto.subtle.importKey(
    'raw',
    secret,
    { name: 'HMAC', hash: 'SHA-256' },
    false,
    ['sign'],
  );
  return crypto.subtle.sign('HMAC', key, utf8(text));
}

/**
 * Escapes all characters that RFC 3986 reserves, as signatures require.
 *
 * @param {string} text
 */
const escaped = (text) =>
  encodeURIComponent(text).replace(
    /[!'()*]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  );

/** @type {Record<string, string>} */
const ENTITIES = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/**
 * The texts of all XML elements with this name.
 *
 * @param {string} xml
 * @param {string} name
 */
const elements = (xml, name) =>
  [...xml.matchAll(new RegExp(`<${name}>([^<]*)</`, 'g'))].map(([, text]) =>
    text.replace(/&(#?)(\w+);/g, (_, isNumber, entity) =>
      isNumber ? String.fromCodePoint(Number(`0${entity}`)) : ENTITIES[entity],
    ),
  );

export class S3 {
  #bucket;
  #prefix;
  #region;
  #env;

  /**
   * @param {string} url `s3://BUCKET/PREFIX`
   * @param {Record<string, string | undefined>} env the standard AWS_* environment variables
   */
  constructor(url, env) {
    if (
      /^s3:\/\/([^/]*@|[^/]*:.*@)/.test(url) ||
      !env.AWS_ACCESS_KEY_ID ||
      !env.AWS_SECRET_ACCESS_KEY
    ) {
      const text =
        'put the credentials for the archive into AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY';
      throw new Error(env.AWS_PROFILE ? `AWS_PROFILE is not read: ${text}` : text);
    }
    const [bucket, ...prefix] = url.slice('s3://'.length).split('/').filter(Boolean);
    if (!bucket) throw new Error('an archive is s3://BUCKET/PREFIX, and the bucket is missing');
    // A URL drops these parts, so objects would be written under another prefix than is listed.
    if (prefix.some((part) => part === '.' || part === '..'))
      throw new Error('a prefix cannot have . or .. as a part');
    this.#region = env.AWS_REGION || env.AWS_DEFAULT_REGION || 'us-east-1';
    const endpoint =
      env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL || `https://s3.${this.#region}.amazonaws.com`;
    if (endpoint.includes('@'))
      throw new TypeError('AWS_ENDPOINT_URL is logged, so it must have no password');
    this.#bucket = `${endpoint.replace(/\/+$/, '')}/${bucket}`;
    this.#prefix = prefix.map((part) => `${part}/`).join('');
    this.#env = env;
  }

  /** @param {string} name @param {Uint8Array<ArrayBuffer>} bytes */
  async create(name, bytes) {
    return (await this.#request('PUT', this.#path(name), bytes, true)) !== undefined;
  }

  /** @param {string} name @param {Uint8Array<ArrayBuffer>} bytes */
  async write(name, bytes) {
    await this.#request('PUT', this.#path(name), bytes);
  }

  /** @param {string} name */
  async read(name) {
    return this.#request('GET', this.#path(name));
  }

  /** @param {string} name */
  async remove(name) {
    await this.#request('DELETE', this.#path(name));
  }

  /** @param {string} directory @param {string} after */
  async list(directory, after) {
    const prefix = `${this.#prefix}${directory}/`;
    return this.#list(
      'Key',
      { prefix, ...(after && { 'start-after': this.#prefix + after }) },
      LIST_PAGE,
    );
  }

  async directories() {
    const names = await this.#list('Prefix', { prefix: this.#prefix, delimiter: '/' });
    return names.filter(Boolean).map((name) => name.slice(0, -1));
  }

  /** @param {string} name */
  #path(name) {
    return `/${(this.#prefix + name).split('/').map(escaped).join('/')}`;
  }

  /** @param {string} element @param {Record<string, string>} parameters */
  async #list(element, parameters, enough = Infinity) {
    const names = [];
    let token = '';
    do {
      const all = {
        ...parameters,
        'list-type': '2',
        ...(token && { 'continuation-token': token }),
      };
      const query = Object.entries(all)
        .map(([name, value]) => `${name}=${escaped(value)}`)
        .sort();
      const xml = new TextDecoder().decode(await this.#request('GET', `?${query.join('&')}`));
      names.push(...elements(xml, element).map((name) => name.slice(this.#prefix.length)));
      [token] = elements(xml, 'NextContinuationToken');
    } while (token && names.length < enough);
    return names;
  }

  /**
   * Returns the body of the response, or undefined if a conditional PUT finds that the object exists.
   *
   * @param {string} method
   * @param {string} target the path in the bucket, or a query
   * @param {Uint8Array<ArrayBuffer>} [body]
   */
  async #request(method, target, body, isConditional = false) {
    const url = new URL(this.#bucket + target);
    const headers = await this.#signedHeaders(method, url, body, isConditional);
    // The timer of `AbortSignal.timeout` would outlive the request, and keep a Durable Object awake.
    const timeout = new AbortController();
    const timer = setTimeout(
      () => timeout.abort(new Error('the request has timed out')),
      REQUEST_TIMEOUT_MS,
    );
    timer.unref?.();
    const lost = (/** @type {any} */ error) => {
      const text = [
        `${url.origin}: ${error.cause?.message || error.message}`,
        ...unreadVariables(this.#env),
      ];
      throw transient(new Error(text.join('; '), { cause: error }));
    };
    const { response, answer } = await fetch(url, { method, headers, body, signal: timeout.signal })
      .then(async (begun) => ({ response: begun, answer: await begun.arrayBuffer() }))
      .catch(lost)
      .finally(() => clearTimeout(timer));
    const { status } = response;
    if (response.ok || (method === 'DELETE' && status === 404)) return answer;
    if (isConditional && (status === 412 || status === 304)) return undefined;
    // Report only the code and the message, because other elements may echo credentials.
    const xml = new TextDecoder().decode(answer);
    const error = new Error(
      [`HTTP ${status}`, ...elements(xml, 'Code'), ...elements(xml, 'Message')].join(': '),
    );
    const mayPass = [408, 409, 429].includes(status) || (status >= 500 && status !== 501);
    throw mayPass || elements(xml, 'Code')[0] === 'RequestTimeout' ? transient(error) : error;
  }

  /**
   * The headers of a request, signed with AWS Signature Version 4.
   *
   * @param {string} method
   * @param {URL} url
   * @param {Uint8Array<ArrayBuffer>} [body]
   */
  async #signedHeaders(method, url, body, isConditional = false) {
    const {
      AWS_ACCESS_KEY_ID: id,
      AWS_SECRET_ACCESS_KEY: secret,
      AWS_SESSION_TOKEN: session,
    } = this.#env;
    const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
    const hash = await sha256(body ?? new Uint8Array());
    // The signature needs the headers in alphabetical order.
    const headers = {
      ...(isConditional && { 'if-none-match': '*' }),
      'x-amz-content-sha256': hash,
      'x-amz-date': time,
      ...(session && { 'x-amz-security-token': session }),
    };
    const signed = Object.entries({ host: url.host, ...headers });
    const names = signed.map(([name]) => name).join(';');
    const lines = signed.map((header) => header.join(':'));
    const request = [method, url.pathname, url.search.slice(1), ...lines, '', names, hash].join(
      '\n',
    );
    const scope = [time.slice(0, 8), this.#region, 's3', 'aws4_request'];
    /** @type {BufferSource} */
    let key = utf8(`AWS4${secret}`);
    for (const part of scope) key = await hmac(key, part);
    const text = ['AWS4-HMAC-SHA256', time, scope.join('/'), await sha256(utf8(request))].join(
      '\n',
    );
    const fields = `Credential=${id}/${scope.join('/')}, SignedHeaders=${names}, Signature=${hex(await hmac(key, text))}`;
    return { ...headers, authorization: `AWS4-HMAC-SHA256 ${fields}` };
  }
}
