import java.time.Duration;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.redisson.Redisson;
import org.redisson.config.Config;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.RedisTemplate;
import org.springframework.data.redis.listener.ChannelTopic;
import org.springframework.data.redis.listener.RedisMessageListenerContainer;
import org.springframework.data.redis.serializer.RedisSerializer;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.config.ConfigureNotifyKeyspaceEventsAction;

/** Uses Redisson's maps and lock, and Spring Session with its index and its expiry events. */
public class Libraries {
    static final String HOST = System.getenv("HOST");
    static final int PORT = Integer.parseInt(System.getenv("PORT"));

    public static void main(String[] arguments) {
        try {
            redisson();
            springSession();
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static void redisson() throws Exception {
        var config = new Config();
        config.useSingleServer().setAddress("redis://" + HOST + ":" + PORT);
        var client = Redisson.create(config);
        var map = client.<String, Integer>getMap("map");
        var lock = client.getLock("map-lock");
        IntStream.range(0, 100).parallel().forEach(step -> {
            lock.lock();
            map.put("count", map.getOrDefault("count", 0) + 1);
            lock.unlock();
        });
        System.out.println("redisson map and lock: " + map.readAllMap() + " " + lock.isLocked());
        var expiring = client.<String, String>getMapCache("expiring");
        expiring.put("long", "kept", 1, TimeUnit.HOURS);
        expiring.put("short", "gone", 100, TimeUnit.MILLISECONDS);
        while (expiring.containsKey("short")) {
            Thread.sleep(20);
        }
        System.out.println("redisson map cache: " + expiring.readAllMap());
    }

    static void springSession() throws Exception {
        var factory = new LettuceConnectionFactory(HOST, PORT);
        factory.afterPropertiesSet();
        new ConfigureNotifyKeyspaceEventsAction().configure(factory.getConnection());
        var template = new RedisTemplate<String, Object>();
        template.setConnectionFactory(factory);
        template.setKeySerializer(RedisSerializer.string());
        template.setHashKeySerializer(RedisSerializer.string());
        template.afterPropertiesSet();
        var sessions = new RedisIndexedSessionRepository(template);
        var events = new LinkedBlockingQueue<String>();
        sessions.setApplicationEventPublisher(event -> events.add(event.getClass().getSimpleName()));
        var listener = new RedisMessageListenerContainer();
        listener.setConnectionFactory(factory);
        listener.addMessageListener(sessions, new ChannelTopic(sessions.getSessionExpiredChannel()));
        listener.afterPropertiesSet();
        listener.start();

        var session = sessions.createSession();
        session.setAttribute(RedisIndexedSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "ann");
        sessions.save(session);
        session.changeSessionId();
        sessions.save(session);
        System.out.println("spring session index: " + sessions.findByPrincipalName("ann").containsKey(session.getId()));
        session.setMaxInactiveInterval(Duration.ofSeconds(1));
        sessions.save(session);
        System.out.println("spring session expiry: " + events.take() + " " + sessions.findByPrincipalName("ann").size());
    }
}
