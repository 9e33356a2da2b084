<?php
// Uses Laravel's cache: tags, locks and both rate limiters.
foreach (['Cache', 'Container', 'Redis'] as $component) {
    require "Illuminate/$component/autoload.php";
}

use Illuminate\Cache\{RateLimiter, RedisStore, Repository};
use Illuminate\Container\Container;
use Illuminate\Redis\RedisManager;

function report(string $what, ...$values): void
{
    echo "laravel $what: ", json_encode($values), "\n";
}

$redis = new RedisManager(new Container(), 'phpredis', ['default' => ['host' => getenv('HOST'), 'port' => getenv('PORT')]]);
$cache = new Repository(new RedisStore($redis, 'laravel'));

$cache->tags(['people', 'artists'])->put('ann', 'painter', 600);
$cache->tags(['people', 'authors'])->put('bob', 'poet', 600);
$cache->tags('authors')->flush();
report('tags', $cache->tags(['people', 'artists'])->get('ann'), $cache->tags(['people', 'authors'])->get('bob'));

[$first, $second] = [$cache->lock('job', 600), $cache->lock('job', 600)];
report('locks', $first->get(), $second->get(), $second->release(), $first->release(), $second->get());

[$limiter, $attempts, $throttled] = [new RateLimiter($cache), 0, 0];
for ($request = 0; $request < 50; $request++) {
    $attempts += (int) $limiter->attempt('user', 5, fn () => true, 600);
    $throttled += $redis->throttle('api')->allow(5)->every(600)->block(0)->then(fn () => 1, fn () => 0);
}
report('limiters', $attempts, $throttled);
